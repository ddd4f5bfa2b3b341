//! Fetches the metadata and metrics of sidecars.

use std::time::Duration;

use axum::body::Bytes;
use futures::{StreamExt, stream};
use tokio::time::timeout;
use trilby_crds::sidecar_rollout::Baseline;
use trilby_net::{http_get, tree_exceeds};
use trilby_rollouts_core::{SampleRequest, read_sample};

const CONCURRENCY: usize = 16;
const TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum sizes of a response and of parsed metadata, in bytes. A tenant controls the responses.
const MAX_METADATA_BYTES: usize = 256 << 10;
const MAX_PARSED_BYTES: usize = 2 << 20;
const MAX_METRICS_BYTES: usize = 4 << 20;

/// Samples the sidecars. The sample of a sidecar is `None` if its metadata is unavailable.
pub(crate) async fn fetch(requests: Vec<SampleRequest>) -> Vec<(SampleRequest, Option<Baseline>)> {
    let samples = stream::iter(requests).map(|request| async move {
        let sample = sample(&request).await;
        (request, sample)
    });
    // A sidecar that does not respond must not hold up the requests behind it.
    samples.buffer_unordered(CONCURRENCY).collect().await
}

async fn sample(request: &SampleRequest) -> Option<Baseline> {
    let metadata = get(&request.metadata_url, MAX_METADATA_BYTES).await?;
    if tree_exceeds(&metadata, MAX_PARSED_BYTES) {
        return None;
    }
    let metrics = match &request.metrics_url {
        Some(url) => get(url, MAX_METRICS_BYTES).await,
        None => None,
    };
    read_sample(
        &metadata,
        &String::from_utf8_lossy(&metrics.unwrap_or_default()),
    )
}

async fn get(url: &str, limit: usize) -> Option<Bytes> {
    let response = timeout(TIMEOUT, http_get(url, limit)).await.ok()?;
    let response = response
        .inspect_err(|error| tracing::debug!(url, error, "failed to sample sidecar"))
        .ok()?;
    response.status().is_success().then(|| response.into_body())
}
