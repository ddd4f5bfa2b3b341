//! Fetches the metrics of this replica's etcd, which Prometheus does not scrape directly.

use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use http::{Request, Response, header::HOST};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::{net::UnixStream, time::timeout};
use trilby_net::{http_get, read_body};
use trilby_runtime::BoxError;

use crate::socket;

/// Timeout for fetching etcd's metrics. It is below Prometheus's scrape timeout of 10 s.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum size of etcd's metrics response, in bytes.
const MAX_BODY_BYTES: usize = 4 << 20;
/// Name prefixes of the metrics to keep. The other metrics describe the etcd process and would
/// clash with those of the scheduler process.
const KEPT_PREFIXES: [&str; 2] = ["etcd_", "grpc_"];

/// Returns etcd's metrics in the Prometheus text format, or an empty string if etcd is down.
/// `address` is host:port or the URL of a Unix socket.
pub(crate) async fn metrics(address: String) -> String {
    match timeout(TIMEOUT, fetch(&address)).await {
        Ok(Ok(response)) => String::from_utf8_lossy(response.body())
            .lines()
            .filter(|line| is_kept(line))
            .fold(String::new(), add_line),
        failed => {
            tracing::debug!(?failed, "failed to fetch etcd metrics");
            String::new()
        }
    }
}

async fn fetch(address: &str) -> Result<Response<Bytes>, BoxError> {
    let Some(path) = address.strip_prefix(socket::SCHEME) else {
        return http_get(&format!("http://{address}/metrics"), MAX_BODY_BYTES).await;
    };
    let stream = TokioIo::new(UnixStream::connect(path).await?);
    let (mut sender, connection) = http1::handshake(stream).await?;
    let request = Request::get("/metrics").header(HOST, "localhost");
    let request = request.body(Body::empty())?;
    // Dropping the sender closes the connection.
    let response =
        async move { read_body(sender.send_request(request).await?, MAX_BODY_BYTES).await };
    tokio::join!(response, connection).0
}

fn is_kept(line: &str) -> bool {
    let described = line
        .strip_prefix("# HELP ")
        .or_else(|| line.strip_prefix("# TYPE "));
    let name = described.unwrap_or(line);
    KEPT_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

fn add_line(mut text: String, line: &str) -> String {
    text.push_str(line);
    text.push('\n');
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn omits_process_metrics() {
        assert!(is_kept("# TYPE etcd_server_has_leader gauge"));
        assert!(is_kept("grpc_server_started_total{grpc_code=\"OK\"} 1"));
        assert!(!is_kept("# TYPE go_goroutines gauge") && !is_kept("process_open_fds 8"));
    }
}
