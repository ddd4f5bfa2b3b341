//! An HTTP client for sidecars, health endpoints and metrics.
//!
//! The client has its own crate, so that `cargo xtask` does not have to wait for hyper to compile.

#![expect(
    clippy::missing_errors_doc,
    reason = "any error fails the test, so callers do not distinguish errors"
)]

use std::{fmt::Display, time::Duration};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use http::{Request, header::CONTENT_TYPE};
use http_body_util::{BodyExt, Full};
use hyper_util::client::legacy::{Client, connect::HttpConnector};
use tokio::{runtime, time::timeout};
use trilby_net::http2::Windows;

/// How long an idle connection stays in the pool. This time is shorter than daprd's idle timeout of
/// 10 s.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);

/// A client for HTTP/1.1 that reuses its connections. Clones share the connections.
#[derive(Clone, Debug)]
pub struct Http {
    client: Client<HttpConnector, Full<Bytes>>,
    timeout: Duration,
}

/// A complete response.
#[derive(Debug)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// The body, in which invalid UTF-8 is replaced.
    pub body: String,
}

/// Returns the URL of a path on a loopback port.
pub fn local_url(port: u16, path: &str) -> String {
    format!("http://127.0.0.1:{port}{path}")
}

// === impl Http ===

impl Default for Http {
    fn default() -> Self {
        Self::with_timeout(Duration::from_secs(10))
    }
}

impl Http {
    /// Creates a client whose requests fail after `timeout`.
    pub fn with_timeout(timeout: Duration) -> Self {
        let mut builder = Windows::CLIENT.client();
        let client = builder.pool_idle_timeout(IDLE_TIMEOUT).build_http();
        Self { client, timeout }
    }

    /// Sends a GET request and returns the response body. Fails unless the status is 2xx.
    pub async fn get(&self, url: &str) -> Result<String> {
        self.call("GET", url, "").await
    }

    /// Posts JSON and returns the response body. Fails unless the status is 2xx.
    pub async fn post(&self, url: &str, body: &(impl Display + Sync)) -> Result<String> {
        self.call("POST", url, &body.to_string()).await
    }

    /// Sends a request and returns the response body. Fails unless the status is 2xx.
    pub async fn call(&self, method: &str, url: &str, body: &str) -> Result<String> {
        let response = self.send(method, url, body).await?.success();
        response.with_context(|| format!("failed to call {url}"))
    }

    /// Sends a request with a JSON body, which may be empty. Returns a response of any status.
    pub async fn send(&self, method: &str, url: &str, body: &str) -> Result<Response> {
        let request = Request::builder().method(method).uri(url);
        let request = request.header(CONTENT_TYPE, "application/json");
        let exchange = async {
            let request = request.body(body.to_owned().into())?;
            let response = self.client.request(request).await?;
            let status = response.status().as_u16();
            let body = response.into_body().collect().await?.to_bytes();
            let body = String::from_utf8_lossy(&body).into_owned();
            anyhow::Ok(Response { status, body })
        };
        let response = timeout(self.timeout, exchange).await;
        let response = response.unwrap_or_else(|elapsed| Err(elapsed.into()));
        response.with_context(|| format!("failed to call {url}"))
    }

    /// Like [`Self::send`], for a thread without a Tokio runtime.
    pub fn send_blocking(self, method: &str, url: &str, body: &str) -> Result<Response> {
        let runtime = runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        runtime.block_on(self.send(method, url, body))
    }
}

// === impl Response ===

impl Response {
    /// Returns the body. Fails unless the status is 2xx.
    pub fn success(self) -> Result<String> {
        let Self { status, body } = self;
        ensure!((200..300).contains(&status), "{status}: {}", body.trim());
        Ok(body)
    }
}

#[cfg(test)]
mod tests {
    use std::{
        io::{BufRead, BufReader, Write},
        net::TcpListener,
        thread,
    };

    use super::*;

    /// Sends a request to a server that writes `response` and closes the connection.
    fn exchange(response: &'static str) -> Result<Response> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = local_url(listener.local_addr().unwrap().port(), "/healthz");
        thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let mut lines = BufReader::new(&stream).lines().map(Result::unwrap);
            lines.find(String::is_empty);
            stream.write_all(response.as_bytes()).unwrap();
        });
        Http::default().send_blocking("GET", &url, "")
    }

    #[test]
    fn only_a_complete_response_with_status_2xx_is_a_success() {
        let ok = exchange("HTTP/1.1 200 OK\r\n\r\nready").unwrap();
        assert_eq!(ok.success().unwrap(), "ready");
        let unready = exchange("HTTP/1.1 503 Not yet\r\n\r\nwhy").unwrap();
        assert_eq!(unready.success().unwrap_err().to_string(), "503: why");
        exchange("").unwrap_err();
    }

    #[test]
    fn fails_if_the_server_does_not_respond() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = local_url(listener.local_addr().unwrap().port(), "/");
        let http = Http::with_timeout(Duration::from_millis(10));
        http.send_blocking("GET", &url, "").unwrap_err();
    }
}
