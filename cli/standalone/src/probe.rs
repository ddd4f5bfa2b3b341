//! HTTP client for the health and metrics endpoints of a control plane host.

use std::time::Duration;

use anyhow::{Context, Error, Result, anyhow};
use axum::{body::Bytes, http::Response};
use tokio::time::timeout;
use trilby_net::http_get;

use crate::peers::address;

/// Request timeout. It is longer than the scheduler's timeout for fetching etcd's metrics.
const TIMEOUT: Duration = Duration::from_secs(6);
/// Maximum size of a response body, in bytes. It is large enough for all metrics of a host.
const MAX_RESPONSE_BYTES: usize = 4 << 20;

/// Returns the failing health checks of a host, or `None` if the host is ready.
pub(crate) async fn waiting_for(host: &str, port: u16) -> Result<Option<String>> {
    let (is_ready, unmet) = text(host, port, "/healthz?verbose").await?;
    Ok((!is_ready).then_some(unmet))
}

/// Returns the metrics of a host, in the Prometheus text format.
pub(crate) async fn metrics(host: &str, port: u16) -> Result<String> {
    let (is_success, metrics) = text(host, port, "/metrics").await?;
    is_success
        .then_some(metrics)
        .with_context(|| format!("port {port} does not serve metrics"))
}

/// Sends a GET request. Returns a pair: true if the response has a success status, and the response
/// body.
async fn text(host: &str, port: u16, path: &str) -> Result<(bool, String)> {
    let response = get(host, port, path).await?;
    let body = String::from_utf8_lossy(response.body()).into();
    Ok((response.status().is_success(), body))
}

pub(crate) async fn get(host: &str, port: u16, path: &str) -> Result<Response<Bytes>> {
    let address = address(host, port);
    let url = format!("http://{address}{path}");
    let response = timeout(TIMEOUT, http_get(&url, MAX_RESPONSE_BYTES)).await;
    let response = response.unwrap_or_else(|_| Err("timed out".into()));
    let response = response.map_err(|error| anyhow!("{}", Error::from_boxed(error).root_cause()));
    response.with_context(|| format!("no response from {address}"))
}
