//! The time of day.

use std::time::Instant;

use jiff::Timestamp;

/// The time of day, as the system has it.
///
/// Tests pause tokio's clock and move it on; where it is ahead of the system's, so is this time,
/// and certificates end by it. Outside of tests tokio's clock is the system's, and never ahead.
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
    async fn it_is_that_of_the_system() {
        for _ in 0..1000 {
            let [before, now, after] = [Timestamp::now(), now(), Timestamp::now()];
            assert!((before..=after).contains(&now));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn it_moves_on_with_a_clock_that_was_paused() {
        let (begun, month) = (now(), Duration::from_hours(30 * 24));
        advance(month).await;
        let passed = now().duration_since(begun).unsigned_abs();
        // The system's clock went on meanwhile.
        assert!(passed.abs_diff(month) < Duration::from_mins(1));
    }
}
