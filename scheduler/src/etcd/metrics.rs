//! The metrics of this replica's etcd, which is not asked by Prometheus itself.

use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use http::{Request, Response, header::HOST};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::{net::UnixStream, time::timeout};
use trilby_net::{http_get, read_body};
use trilby_runtime::BoxError;

use super::socket;

/// Prometheus waits for 10 s.
const TIMEOUT: Duration = Duration::from_secs(3);
/// In bytes.
const MAX_BODY: usize = 4 << 20;
/// Others are of a process, and this one has them too.
const OWN: [&str; 2] = ["etcd_", "grpc_"];

/// Returns etcd's metrics in the Prometheus text format, or an empty string if etcd is down.
/// `address` is host:port or the URL of a Unix socket.
pub(crate) async fn metrics(address: String) -> String {
    match timeout(TIMEOUT, fetch(&address)).await {
        Ok(Ok(answer)) => String::from_utf8_lossy(answer.body())
            .lines()
            .filter(|line| is_own(line))
            .fold(String::new(), add_line),
        failed => {
            tracing::debug!(?failed, "no metrics of etcd");
            String::new()
        }
    }
}

async fn fetch(address: &str) -> Result<Response<Bytes>, BoxError> {
    let Some(path) = address.strip_prefix(socket::SCHEME) else {
        return http_get(&format!("http://{address}/metrics"), MAX_BODY).await;
    };
    let stream = TokioIo::new(UnixStream::connect(path).await?);
    let (mut sender, connection) = http1::handshake(stream).await?;
    let request = Request::get("/metrics").header(HOST, "localhost");
    let request = request.body(Body::empty())?;
    // Dropping the sender closes the connection.
    let response = async move { read_body(sender.send_request(request).await?, MAX_BODY).await };
    tokio::join!(response, connection).0
}

fn is_own(line: &str) -> bool {
    let described = line
        .strip_prefix("# HELP ")
        .or_else(|| line.strip_prefix("# TYPE "));
    let name = described.unwrap_or(line);
    OWN.iter().any(|own| name.starts_with(own))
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
    fn figures_of_the_process_are_left_out() {
        assert!(is_own("# TYPE etcd_server_has_leader gauge"));
        assert!(is_own("grpc_server_started_total{grpc_code=\"OK\"} 1"));
        assert!(!is_own("# TYPE go_goroutines gauge") && !is_own("process_open_fds 8"));
    }
}
