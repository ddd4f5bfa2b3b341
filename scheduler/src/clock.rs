//! Detects jumps of the wall clock, and compares that clock with others.
//! [`trilby_scheduler_core::clock`] has the rules.

use std::{collections::BTreeSet, fmt, sync::Arc, time::Duration};

use futures::{FutureExt, StreamExt, stream::FuturesUnordered};
use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};
use trilby_k8s::api_server_time;
use trilby_proto::scheduler::v1::{WatchHostsRequest, scheduler_client::SchedulerClient};
use trilby_runtime::now;
use trilby_scheduler_core::clock::{Comparison, agrees};

use crate::security::{Security, connect_to_replica};

/// The header in which a response to `WatchHosts` has the replica's time, in seconds since the Unix
/// epoch. The `date` header does not work, because hyper caches it until the clock has advanced.
pub(crate) const TIME_HEADER: &str = "trilby-time";
/// Timeout for reading the time of a witness.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// Compares the wall clock with the monotonic clock. Clones share their state.
///
/// The detector reports no jump before the first call of [`Self::accept`].
#[derive(Clone, Debug, Default)]
pub(crate) struct JumpDetector(Arc<Mutex<Option<Reading>>>);

/// The values of both clocks at one moment.
#[derive(Clone, Copy, Debug)]
struct Reading {
    wall: Timestamp,
    monotonic: Instant,
}

/// Reads the clocks with which this replica compares its own.
#[derive(Clone, Default)]
pub(crate) struct Witnesses {
    pub(crate) security: Option<Security>,
    /// The Kubernetes API client. Set only in kubernetes mode.
    pub(crate) api_server: Option<kube::Client>,
}

// === impl JumpDetector ===

impl JumpDetector {
    /// Returns the wall-clock time, or the size of the jump if the clock has jumped since the last
    /// accepted time. The size is positive if the clock is ahead.
    pub(crate) fn now(&self) -> Result<Timestamp, SignedDuration> {
        let now = now();
        let expected = self.0.lock().map(|at| at.wall + at.monotonic.elapsed());
        match expected.map(|expected| now.duration_since(expected)) {
            Some(jump) if !agrees(jump) => Err(jump),
            _ => Ok(now),
        }
    }

    /// Treats `wall` as the correct time at this moment.
    pub(crate) fn accept(&self, wall: Timestamp) {
        let monotonic = Instant::now();
        *self.0.lock() = Some(Reading { wall, monotonic });
    }
}

// === impl Witnesses ===

impl Witnesses {
    /// Compares the local clock with those of the API server and of the replicas at these addresses.
    /// Returns as soon as one of them agrees, so that an unreachable witness causes no delay.
    pub(crate) async fn compare(&self, addresses: &BTreeSet<String>) -> Comparison {
        let replicas = addresses.iter();
        let replicas = replicas.map(|address| read_time(address, self.security.as_ref()).boxed());
        let reads = replicas.chain([self.read_api_server().boxed()]);
        let mut reads: FuturesUnordered<_> =
            reads.map(|read| timeout(READ_TIMEOUT, read)).collect();
        let mut comparison = Comparison::default();
        while comparison != Comparison::Confirmed
            && let Some(read) = reads.next().await
        {
            if let Ok(Some(time)) = read {
                comparison = comparison.with(now().duration_since(time));
            }
        }
        tracing::debug!(?comparison, "compared the clock with other clocks");
        comparison
    }

    async fn read_api_server(&self) -> Option<Timestamp> {
        let time = api_server_time(self.api_server.as_ref()?).await;
        time.inspect_err(|error| tracing::debug!(%error, "failed to read the API server's clock"))
            .ok()?
    }
}

impl fmt::Debug for Witnesses {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Witnesses").finish_non_exhaustive()
    }
}

/// Returns `None` if the replica is unreachable. That includes a clock that is so wrong that
/// certificates appear invalid.
async fn read_time(address: &str, security: Option<&Security>) -> Option<Timestamp> {
    let mut client = SchedulerClient::new(connect_to_replica(address, security).await.ok()?);
    let response = client.watch_hosts(WatchHostsRequest {}).await.ok()?;
    let seconds = response.metadata().get(TIME_HEADER)?.to_str().ok()?;
    Timestamp::from_second(seconds.parse().ok()?).ok()
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::ahead(120, true)]
    #[case::behind(-120, true)]
    #[case::small_step(30, false)]
    fn reports_only_large_steps(#[case] seconds: i64, #[case] is_jump: bool) {
        let clock = JumpDetector::default();
        assert!(clock.now().is_ok());
        clock.accept(now() - SignedDuration::from_secs(seconds));
        assert_eq!(clock.now().is_err(), is_jump);
    }
}
