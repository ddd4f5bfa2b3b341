//! The deadline for each request that a backup or a restore makes to the store.

use std::time::Duration;

use tokio::time::timeout;
use tonic::Status;

/// This is longer than a leader election or a defragmentation of the store.
const TIMEOUT: Duration = Duration::from_mins(1);

/// Runs a request to the store. Fails with `UNAVAILABLE` if the store does not respond in time.
pub(super) async fn in_time<T>(
    request: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    timeout(TIMEOUT, request).await.map_err(|_| {
        Status::unavailable(
            "the scheduler's store did not respond for a minute; check that most replicas are \
             running; `trilby scheduler recover --dry-run` shows their state",
        )
    })?
}
