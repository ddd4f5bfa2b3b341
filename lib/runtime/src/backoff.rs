//! Exponential backoff with jitter.

use std::time::Duration;

use backon::{BackoffBuilder, ExponentialBackoff, ExponentialBuilder};

/// Exponential backoff: delays that double up to a maximum. Random jitter makes each delay up to
/// twice as long. If many clients fail at the same time, the jitter spreads out their retries.
#[derive(Debug)]
pub struct Backoff {
    builder: ExponentialBuilder,
    waits: ExponentialBackoff,
    max: Duration,
}

// === impl Backoff ===

impl Backoff {
    /// Creates a backoff whose delays start at `initial` and never exceed `max`.
    pub fn new(initial: Duration, max: Duration) -> Self {
        let builder = ExponentialBuilder::default()
            .with_min_delay(initial.min(max / 2))
            .with_max_delay(max / 2)
            .with_jitter()
            .without_max_times();
        Self {
            builder,
            waits: builder.build(),
            max,
        }
    }

    /// Returns the delay before the next attempt, and increases the following delay.
    pub fn next_wait(&mut self) -> Duration {
        self.waits.next().unwrap_or(self.max)
    }

    /// Sleeps for the next backoff delay.
    pub async fn wait(&mut self) {
        tokio::time::sleep(self.next_wait()).await;
    }

    /// Resets the backoff to its initial delay. Call this after a success.
    pub fn reset(&mut self) {
        self.waits = self.builder.build();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_grow_to_maximum_and_reset() {
        let seconds = Duration::from_secs;
        let mut backoff = Backoff::new(seconds(1), seconds(30));
        for bounds in [(1, 2), (2, 4), (4, 8), (8, 16), (15, 30), (15, 30)] {
            let wait = backoff.next_wait();
            assert!(
                wait >= seconds(bounds.0) && wait <= seconds(bounds.1),
                "{wait:?}"
            );
        }
        backoff.reset();
        assert!(backoff.next_wait() <= seconds(2));
    }
}
