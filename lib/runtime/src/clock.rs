//! A wall clock that follows tokio's paused clock in tests.

use std::time::Instant;

use jiff::Timestamp;

/// Returns the current wall-clock time.
///
/// Tests can pause and advance tokio's clock. If tokio's clock is ahead of the system clock, the
/// returned time is ahead by the same amount. This lets certificates expire in simulated time.
/// Outside tests, the result is always the system time.
pub fn now() -> Timestamp {
    let tokio = tokio::time::Instant::now().into_std();
    Timestamp::now() + tokio.saturating_duration_since(Instant::now())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::advance;

    use super::*;

    #[tokio::test]
    async fn matches_system_clock() {
        for _ in 0..1000 {
            let [before, now, after] = [Timestamp::now(), now(), Timestamp::now()];
            assert!((before..=after).contains(&now));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn advances_with_paused_tokio_clock() {
        let begun = now();
        let month = Duration::from_hours(30 * 24);
        advance(month).await;
        let passed = now().duration_since(begun).unsigned_abs();
        // Allow for the real time that the test took.
        assert!(passed.abs_diff(month) < Duration::from_mins(1));
    }
}
