//! The timeout and error handling for `TokenReview` and `SubjectAccessReview` requests.

use std::time::Duration;

use kube::Error;
use tokio::time::timeout;
use trilby_runtime::chain;

use crate::error::Unavailable;

const REVIEW_TIMEOUT: Duration = Duration::from_secs(20);

/// Waits up to [`REVIEW_TIMEOUT`] for `TokenReview` or `SubjectAccessReview` requests to complete.
/// Logs any failure.
pub(crate) async fn await_review<T>(
    kind: &str,
    review: impl Future<Output = Result<T, Error>>,
) -> Result<T, Unavailable> {
    let error = match timeout(REVIEW_TIMEOUT, review).await {
        Ok(Ok(result)) => return Ok(result),
        Ok(Err(error)) => chain(&error),
        Err(elapsed) => elapsed.to_string(),
    };
    tracing::warn!(kind, error, "failed to create review");
    Err(Unavailable::ReviewFailed)
}
