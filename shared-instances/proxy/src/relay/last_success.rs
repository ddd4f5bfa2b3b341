//! Spares a server the checks that a recent success makes unnecessary.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

/// Timeout for a check. It covers the timeouts for connecting.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The time at which something last worked.
#[derive(Debug)]
pub(super) struct LastSuccess {
    time: Mutex<Option<Instant>>,
    valid_for: Duration,
}

impl LastSuccess {
    pub(super) fn new(valid_for: Duration) -> Self {
        let time = Mutex::default();
        Self { time, valid_for }
    }

    pub(super) fn record(&self, has_worked: bool) {
        *self.time.lock() = has_worked.then(Instant::now);
    }

    /// Returns true after a recent success. Otherwise, runs `check` and records its result.
    pub(super) async fn or_check(&self, check: impl Future<Output = bool>) -> bool {
        let last = *self.time.lock();
        if last.is_some_and(|last| last.elapsed() < self.valid_for) {
            return true;
        }
        let has_worked = timeout(TIMEOUT, check).await.unwrap_or(false);
        self.record(has_worked);
        has_worked
    }
}
