//! A closed-loop load generator: each caller waits for a response before it sends the next request.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use tokio::time::Instant;

use crate::{figures::Figure, usage};

/// Duration of the warm-up before each measurement. The warm-up load fills caches and lets Dapr's
/// garbage collector stabilize.
const WARM_UP: Duration = Duration::from_secs(1);

/// A client that generates load.
pub(crate) trait Caller {
    /// Sends one request. Returns an error if the response is not the expected one.
    async fn call(&mut self) -> Result<()>;
}

/// The raw measurements of one load test.
#[derive(Debug)]
pub(super) struct Outcome {
    pub(super) elapsed: Duration,
    /// CPU time that the server process used.
    pub(super) cpu: Duration,
    /// The latency of each call, in ascending order.
    pub(super) latencies: Vec<Duration>,
}

/// Runs all callers concurrently for `time`, after a warm-up. Returns the throughput and latency of
/// the calls, and the CPU usage of the server process `pid`.
pub(super) async fn drive<C: Caller>(
    name: &str,
    pid: u32,
    mut callers: Vec<C>,
    time: Duration,
) -> Result<Vec<Figure>> {
    call_all(&mut callers, WARM_UP).await?;
    let started_at = Instant::now();
    let before = usage::cpu(pid)?;
    let latencies = call_all(&mut callers, time).await?;
    let outcome = Outcome {
        elapsed: started_at.elapsed(),
        cpu: usage::cpu(pid)?.saturating_sub(before),
        latencies,
    };
    outcome.figures(&format!("{name}, concurrency {}", callers.len()))
}

/// Runs all callers concurrently for `time`, and returns the sorted latencies.
pub(crate) async fn call_all<C: Caller>(
    callers: &mut [C],
    time: Duration,
) -> Result<Vec<Duration>> {
    let end = Instant::now() + time;
    let calls = try_join_all(callers.iter_mut().map(|caller| call_until(caller, end)));
    let mut latencies = calls.await?.concat();
    latencies.sort_unstable();
    Ok(latencies)
}

async fn call_until<C: Caller>(caller: &mut C, end: Instant) -> Result<Vec<Duration>> {
    let mut latencies = Vec::new();
    while Instant::now() < end {
        let started_at = Instant::now();
        caller.call().await?;
        latencies.push(started_at.elapsed());
    }
    Ok(latencies)
}

// === impl Outcome ===

impl Outcome {
    pub(super) fn figures(&self, name: &str) -> Result<Vec<Figure>> {
        ensure!(
            !self.latencies.is_empty(),
            "{name}: no call completed in time"
        );
        let rate = |time: Duration| f64::from(self.calls()) / time.as_secs_f64();
        Ok(vec![
            Figure::new(name, "/s", rate(self.elapsed)),
            Figure::new(format!("{name}, CPU per call"), "µs", 1e6 / rate(self.cpu)),
            Figure::millis(format!("{name}, p50"), quantile(&self.latencies, 50)),
            Figure::millis(format!("{name}, p99"), quantile(&self.latencies, 99)),
        ])
    }

    fn calls(&self) -> u32 {
        u32::try_from(self.latencies.len()).unwrap_or(u32::MAX)
    }
}

/// Returns the given percentile of the sorted latencies (nearest rank), or zero if the slice is
/// empty.
pub(crate) fn quantile(sorted: &[Duration], percent: usize) -> Duration {
    let rank = (sorted.len() * percent).div_ceil(100).max(1);
    sorted.get(rank - 1).copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Sleeper(u64);

    impl Caller for Sleeper {
        async fn call(&mut self) -> Result<()> {
            tokio::time::sleep(Duration::from_millis(self.0)).await;
            ensure!(self.0 < 9, "too long");
            Ok(())
        }
    }

    fn outcome(calls: u64) -> Outcome {
        Outcome {
            elapsed: Duration::from_secs(2),
            cpu: Duration::from_millis(500),
            latencies: (1..=calls).map(Duration::from_millis).collect(),
        }
    }

    #[test]
    fn computes_rate_cpu_and_percentiles() {
        let figures = outcome(100).figures("x").unwrap();
        let values: Vec<f64> = figures.iter().map(|figure| figure.value).collect();
        assert_eq!(values, [50.0, 5000.0, 50.0, 99.0]);
        assert!(outcome(0).figures("x").is_err());
    }

    #[test]
    fn quantiles_of_a_single_call_equal_its_latency() {
        assert_eq!(
            quantile(&outcome(1).latencies, 50),
            Duration::from_millis(1)
        );
        assert_eq!(
            quantile(&outcome(1).latencies, 99),
            Duration::from_millis(1)
        );
    }

    #[tokio::test(start_paused = true)]
    async fn runs_callers_concurrently_and_fails_if_one_fails() {
        let time = Duration::from_millis(30);
        let calls = call_all(&mut [Sleeper(1), Sleeper(2)], time).await.unwrap();
        assert!(calls.is_sorted() && calls.len() > 2, "{calls:?}");
        assert!(call_all(&mut [Sleeper(1), Sleeper(9)], time).await.is_err());
    }
}
