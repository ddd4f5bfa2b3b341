//! The retry rules of daprd 1.18.2.

use std::time::Duration;

use tokio::time::{sleep, timeout};
use tonic::{Code, Response, Status};

/// The pause between two attempts of a call at startup.
const PAUSE: Duration = Duration::from_millis(50);
const INITIAL_BACKOFF: Duration = Duration::from_millis(500);
const MAX_BACKOFF: Duration = Duration::from_mins(1);

/// The retries of a call that daprd makes at startup. daprd exits if all attempts fail.
#[derive(Clone, Copy)]
pub(super) struct Retries {
    attempts: u32,
    /// The timeout of each attempt.
    timeout: Duration,
}

/// The exponential backoff with which a running daprd retries lists and streams after any error.
pub(super) struct Backoff(Duration);

// === impl Retries ===

impl Retries {
    pub(super) const SENTRY: Self = Self {
        attempts: 5,
        timeout: Duration::from_secs(3),
    };
    pub(super) const OPERATOR: Self = Self {
        attempts: 100,
        timeout: Duration::from_secs(5),
    };

    /// Repeats `call` until it succeeds, fails permanently, or has used all attempts.
    pub(super) async fn call<T>(
        self,
        mut call: impl AsyncFnMut() -> Result<Response<T>, Status>,
    ) -> Result<T, Status> {
        let mut attempt = 1;
        loop {
            match within(self.timeout, call()).await {
                Err(status) if is_retried(&status) && attempt < self.attempts => attempt += 1,
                result => return result,
            }
            sleep(PAUSE).await;
        }
    }
}

/// Returns the response to `call`, or `DEADLINE_EXCEEDED` after `limit`.
pub(super) async fn within<T>(
    limit: Duration,
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, Status> {
    let response = timeout(limit, call).await;
    let response = response.map_err(|_| Status::deadline_exceeded("timed out"))?;
    response.map(Response::into_inner)
}

fn is_retried(status: &Status) -> bool {
    // A status with a source is a transport error, which Go's gRPC client reports as UNAVAILABLE.
    std::error::Error::source(status).is_some()
        || matches!(
            status.code(),
            Code::Unavailable | Code::ResourceExhausted | Code::DeadlineExceeded | Code::Cancelled
        )
}

// === impl Backoff ===

impl Backoff {
    pub(super) fn new() -> Self {
        Self(INITIAL_BACKOFF)
    }

    pub(super) async fn wait(&mut self) {
        sleep(self.0.mul_f64(rand::random_range(0.5..1.5))).await;
        self.0 = self.0.mul_f64(1.5).min(MAX_BACKOFF);
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case(Code::Unavailable, 5)]
    #[case(Code::Unknown, 1)]
    #[case(Code::PermissionDenied, 1)]
    #[tokio::test]
    async fn only_transient_codes_are_retried(#[case] code: Code, #[case] expected: u32) {
        let mut attempts = 0;
        let call = async || {
            attempts += 1;
            Err::<Response<()>, _>(Status::new(code, ""))
        };
        assert!(Retries::SENTRY.call(call).await.is_err());
        assert_eq!(attempts, expected);
    }
}
