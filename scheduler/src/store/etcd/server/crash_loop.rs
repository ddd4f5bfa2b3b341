//! Detects that etcd exits again and again.
//!
//! Requests cannot show this. An etcd that has had no quorum since it started does not respond
//! either.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

/// More than the longest backoff between two starts of etcd.
const RESTART_TIME: Duration = Duration::from_secs(15);
/// The longest time that a start is expected to take.
const MAX_START_TIME: Duration = Duration::from_mins(5);

/// The recent exits of etcd. Clones share their state.
#[derive(Clone, Debug, Default)]
pub(crate) struct CrashLoop(Arc<Mutex<Option<Exit>>>);

#[derive(Clone, Copy, Debug)]
struct Exit {
    /// If etcd still runs at this time, it has overcome the cause of this exit.
    expiry: Instant,
    is_repeated: bool,
}

// === impl CrashLoop ===

impl CrashLoop {
    /// Records that etcd has exited unexpectedly, after it has run for `duration`.
    pub(crate) fn exited(&self, duration: Duration) {
        let exit = Exit {
            expiry: Instant::now() + RESTART_TIME + 2 * duration.min(MAX_START_TIME),
            is_repeated: self.recent_exit().is_some(),
        };
        *self.0.lock() = Some(exit);
    }

    /// Returns true if etcd has exited twice in a row, and has not run for much longer since.
    pub(super) fn is_active(&self) -> bool {
        self.recent_exit().is_some_and(|exit| exit.is_repeated)
    }

    fn recent_exit(&self) -> Option<Exit> {
        self.0.lock().filter(|exit| Instant::now() < exit.expiry)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn begins_with_the_second_exit_and_ends_when_etcd_keeps_running() {
        let start = Duration::from_mins(1);
        let crash_loop = CrashLoop::default();
        crash_loop.exited(start);
        assert!(!crash_loop.is_active());
        advance(start).await;
        crash_loop.exited(start);
        advance(start).await;
        assert!(crash_loop.is_active());
        advance(2 * start).await;
        assert!(!crash_loop.is_active());
        crash_loop.exited(3 * start);
        assert!(!crash_loop.is_active());
    }
}
