//! An HTTP client for sidecars, health endpoints and metrics.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use http::{Method, Request, header::CONTENT_TYPE};
use http_body_util::{BodyExt, Full};
use hyper_util::{
    client::legacy::{Client, connect::HttpConnector},
    rt::TokioTimer,
};
use serde_json::Value;
use tokio::time::timeout;
use trilby_net::http2::Windows;

/// How long an idle connection stays in the pool. This time is shorter than daprd's idle timeout of
/// 10 s.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);

/// A client whose requests fail unless the response has a 2xx status.
#[derive(Clone, Debug)]
pub struct Http {
    client: Client<HttpConnector, Full<Bytes>>,
    timeout: Duration,
}

impl Default for Http {
    fn default() -> Self {
        Self::with_timeout(Duration::from_secs(10))
    }
}

impl Http {
    /// Creates a client whose requests fail after `timeout`.
    pub fn with_timeout(timeout: Duration) -> Self {
        let mut builder = Windows::CLIENT.client();
        builder.pool_timer(TokioTimer::new());
        let client = builder.pool_idle_timeout(IDLE_TIMEOUT).build_http();
        Self { client, timeout }
    }

    /// Sends a GET request and returns the response body.
    pub async fn get(&self, url: &str) -> Result<String> {
        self.send(Method::GET, url, String::new()).await
    }

    /// Posts JSON and returns the response body.
    pub async fn post(&self, url: &str, body: &Value) -> Result<String> {
        self.send(Method::POST, url, body.to_string()).await
    }

    /// Sends a DELETE request.
    pub async fn delete(&self, url: &str) -> Result<()> {
        self.send(Method::DELETE, url, String::new())
            .await
            .map(drop)
    }

    async fn send(&self, method: Method, url: &str, body: String) -> Result<String> {
        let request = Request::builder().method(method).uri(url);
        let request = request.header(CONTENT_TYPE, "application/json");
        let exchange = async {
            let response = self.client.request(request.body(body.into())?).await?;
            let status = response.status();
            let body = response.into_body().collect().await?.to_bytes();
            let body = String::from_utf8_lossy(&body).into_owned();
            ensure!(status.is_success(), "{status}: {}", body.trim());
            Ok(body)
        };
        let response = timeout(self.timeout, exchange).await;
        let response = response.unwrap_or_else(|elapsed| Err(elapsed.into()));
        response.with_context(|| format!("failed to call {url}"))
    }
}
