//! The waits between attempts at something that fails.

use std::time::Duration;

use backon::{BackoffBuilder, ExponentialBackoff, ExponentialBuilder};

/// Waits that double up to a bound. Chance makes each up to twice as long as it would be, so that
/// those who failed together do not come back together.
#[derive(Debug)]
pub struct Backoff {
    builder: ExponentialBuilder,
    waits: ExponentialBackoff,
    longest: Duration,
}

// === impl Backoff ===

impl Backoff {
    /// The first wait is at least `first`, and none is longer than `longest`.
    pub fn new(first: Duration, longest: Duration) -> Self {
        let builder = ExponentialBuilder::default()
            .with_min_delay(first.min(longest / 2))
            .with_max_delay(longest / 2)
            .with_jitter()
            .without_max_times();
        Self {
            builder,
            waits: builder.build(),
            longest,
        }
    }

    /// How long to wait before the next attempt.
    pub fn next_wait(&mut self) -> Duration {
        self.waits.next().unwrap_or(self.longest)
    }

    /// Waits before the next attempt.
    pub async fn wait(&mut self) {
        tokio::time::sleep(self.next_wait()).await;
    }

    /// Begins with the first wait again, after a success.
    pub fn reset(&mut self) {
        self.waits = self.builder.build();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_grow_to_their_bound_and_begin_anew_after_a_success() {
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
