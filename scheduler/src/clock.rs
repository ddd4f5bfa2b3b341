//! Detects jumps of the wall clock.
//!
//! A job that has fired early cannot be taken back, and a due time that was computed with a wrong
//! clock stays wrong. A replica whose clock jumps therefore leaves its work to the other replicas,
//! until one of them confirms the new time.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures::future::join_all;
use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};
use trilby_proto::scheduler::v1::{WatchHostsRequest, scheduler_client::SchedulerClient};
use trilby_runtime::now;

use crate::security::{Security, connect_to_replica};

/// The header in which a response to `WatchHosts` has the replica's time, in seconds since the Unix
/// epoch. The `date` header does not work, because hyper caches it until the clock has advanced.
pub(crate) const TIME_HEADER: &str = "trilby-time";
/// Timeout for reading the time of another replica.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// The smallest step of the wall clock that counts as a jump.
const MIN_JUMP: SignedDuration = SignedDuration::from_mins(1);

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

impl JumpDetector {
    /// Returns the wall-clock time, or the size of the jump if the clock has jumped since the last
    /// accepted time. The size is positive if the clock is ahead.
    pub(crate) fn now(&self) -> Result<Timestamp, SignedDuration> {
        let now = now();
        let expected = self.0.lock().map(|at| at.wall + at.monotonic.elapsed());
        match expected.map(|expected| now.duration_since(expected)) {
            Some(jump) if jump.abs() >= MIN_JUMP => Err(jump),
            _ => Ok(now),
        }
    }

    /// Treats `wall` as the correct time at this moment.
    pub(crate) fn accept(&self, wall: Timestamp) {
        let monotonic = Instant::now();
        *self.0.lock() = Some(Reading { wall, monotonic });
    }
}

/// Returns true if the clock of any replica at these addresses agrees with the local one.
pub(crate) async fn is_confirmed_by_any(
    addresses: &BTreeSet<String>,
    security: Option<&Security>,
) -> bool {
    let reads = addresses.iter();
    let reads = reads.map(|address| timeout(READ_TIMEOUT, read_time(address, security)));
    let mut times = join_all(reads).await.into_iter().flatten().flatten();
    times.any(|time| now().duration_since(time).abs() < MIN_JUMP)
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
