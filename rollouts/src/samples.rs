//! Fetches the metadata and metrics of sidecars.

use std::time::Duration;

use axum::body::Bytes;
use futures::{StreamExt, stream};
use tokio::time::timeout;
use trilby_crds::sidecar_rollout::Baseline;
use trilby_net::{http_get, tree_exceeds};
use trilby_rollouts_core::{SampleRequest, read_sample};
use trilby_runtime::{BoxError, chain};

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
        if let Err(error) = &sample {
            log_failure(&request, error, "failed to sample a sidecar");
        }
        (request, sample.ok())
    });
    // A sidecar that does not respond must not hold up the requests behind it.
    samples.buffer_unordered(CONCURRENCY).collect().await
}

async fn sample(request: &SampleRequest) -> Result<Baseline, BoxError> {
    let metadata = get(&request.metadata_url, MAX_METADATA_BYTES).await?;
    if tree_exceeds(&metadata, MAX_PARSED_BYTES) {
        return Err("the metadata is too large".into());
    }
    let mut metrics = Bytes::new();
    if let Some(url) = &request.metrics_url {
        match get(url, MAX_METRICS_BYTES).await {
            Ok(body) => metrics = body,
            Err(error) => log_failure(request, &error, "failed to read the metrics of a sidecar"),
        }
    }
    let sample = read_sample(&metadata, &String::from_utf8_lossy(&metrics));
    sample.ok_or_else(|| "the metadata is invalid".into())
}

async fn get(url: &str, limit: usize) -> Result<Bytes, BoxError> {
    let response = timeout(TIMEOUT, http_get(url, limit)).await??;
    if !response.status().is_success() {
        return Err(format!("the sidecar returned status {}", response.status()).into());
    }
    Ok(response.into_body())
}

fn log_failure(request: &SampleRequest, error: &BoxError, message: &str) {
    tracing::debug!(
        namespace = request.workload.namespace,
        pod = &*request.pod,
        error = chain(&**error),
        "{message}"
    );
}
