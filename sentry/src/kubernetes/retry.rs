//! Repeats requests to the API server on behalf of a sidecar that waits for its certificate.

use std::time::Duration;

use tokio::time::Instant;
use trilby_runtime::{Backoff, chain};

/// How long a failing request is repeated. daprd makes five attempts of at most three seconds each,
/// and then exits (Dapr: `pkg/security`). Failing at once would use them up within a second.
const RETRY_TIME: Duration = Duration::from_secs(2);

/// Initial and maximum delay between attempts.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_millis(200), Duration::from_millis(800)];

/// Error for a caller that could be neither authenticated nor rejected. The caller should retry.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Unavailable(pub(super) String);

/// Sends a request until it succeeds or [`RETRY_TIME`] has passed.
///
/// # Errors
/// Fails if the last attempt fails. The cause is logged instead of returned, because the caller may
/// not be authenticated.
pub(super) async fn with_retries<T, F>(send: impl Fn() -> F) -> Result<T, Unavailable>
where
    F: Future<Output = kube::Result<T>>,
{
    let deadline = Instant::now() + RETRY_TIME;
    let mut backoff = Backoff::new(RETRY_INTERVALS[0], RETRY_INTERVALS[1]);
    loop {
        match send().await {
            Ok(response) => return Ok(response),
            Err(error) if Instant::now() < deadline => {
                tracing::debug!(
                    error = chain(&error),
                    "failed to call the API server; retrying"
                );
                backoff.wait().await;
            }
            Err(error) => {
                tracing::warn!(error = chain(&error), "failed to authenticate a sidecar");
                return Err(Unavailable("the API server is unavailable".to_owned()));
            }
        }
    }
}
