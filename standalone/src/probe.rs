//! Asks a control plane for its health or its metrics.

use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use axum::body::Bytes;
use http_body_util::{BodyExt, Empty, Limited};
use hyper_util::{client::legacy::Client, rt::TokioExecutor};
use tokio::time::timeout;

use crate::peers::address;

const TIMEOUT: Duration = Duration::from_secs(3);
/// More than all metrics of a machine (bytes).
const LARGEST_ANSWER: usize = 4 << 20;

/// What a machine waits for; nothing if it is ready.
pub(crate) async fn waiting_for(host: &str, port: u16) -> Result<Option<String>> {
    let (is_ready, unmet) = get(host, port, "/healthz?verbose").await?;
    Ok((!is_ready).then_some(unmet))
}

/// In Prometheus' text format.
pub(crate) async fn metrics(host: &str, port: u16) -> Result<String> {
    let (is_success, metrics) = get(host, port, "/metrics").await?;
    is_success
        .then_some(metrics)
        .with_context(|| format!("port {port} has no metrics"))
}

/// Whether the answer is a success, and its body.
async fn get(host: &str, port: u16, path: &str) -> Result<(bool, String)> {
    let address = address(host, port);
    let answer = timeout(TIMEOUT, request(format!("http://{address}{path}"))).await;
    let answer = answer.unwrap_or_else(|_| Err(anyhow!("timed out")));
    let answer = answer.map_err(|error| anyhow!("{}", error.root_cause()));
    answer.with_context(|| format!("no answer at {address}"))
}

async fn request(url: String) -> Result<(bool, String)> {
    let client = Client::builder(TokioExecutor::new()).build_http::<Empty<Bytes>>();
    let (head, body) = client.get(url.parse()?).await?.into_parts();
    let body = Limited::new(body, LARGEST_ANSWER).collect().await;
    let body = body.map_err(|error| anyhow!(error))?.to_bytes();
    Ok((
        head.status.is_success(),
        String::from_utf8_lossy(&body).into(),
    ))
}
