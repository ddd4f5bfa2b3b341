//! Asks a control plane at its ports for health and metrics.

use std::time::Duration;

use anyhow::{Context, Error, Result, anyhow};
use axum::{body::Bytes, http::Response};
use tokio::time::timeout;
use trilby_net::http_get;

use crate::peers::address;

/// Longer than the scheduler waits for the metrics of its etcd.
const TIMEOUT: Duration = Duration::from_secs(6);
/// More than all metrics of a machine (bytes).
const LARGEST_ANSWER: usize = 4 << 20;

/// What a machine waits for; nothing if it is ready.
pub(crate) async fn waiting_for(host: &str, port: u16) -> Result<Option<String>> {
    let (is_ready, unmet) = text(host, port, "/healthz?verbose").await?;
    Ok((!is_ready).then_some(unmet))
}

/// In Prometheus' text format.
pub(crate) async fn metrics(host: &str, port: u16) -> Result<String> {
    let (is_success, metrics) = text(host, port, "/metrics").await?;
    is_success
        .then_some(metrics)
        .with_context(|| format!("port {port} has no metrics"))
}

/// Whether the answer is a success, and its body.
async fn text(host: &str, port: u16, path: &str) -> Result<(bool, String)> {
    let answer = get(host, port, path).await?;
    let body = String::from_utf8_lossy(answer.body()).into();
    Ok((answer.status().is_success(), body))
}

pub(crate) async fn get(host: &str, port: u16, path: &str) -> Result<Response<Bytes>> {
    let address = address(host, port);
    let url = format!("http://{address}{path}");
    let answer = timeout(TIMEOUT, http_get(&url, LARGEST_ANSWER)).await;
    let answer = answer.unwrap_or_else(|_| Err("timed out".into()));
    let answer = answer.map_err(|error| anyhow!("{}", Error::from_boxed(error).root_cause()));
    answer.with_context(|| format!("no answer at {address}"))
}
