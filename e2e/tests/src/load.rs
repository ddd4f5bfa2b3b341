//! Generates calls at a constant rate from inside an app's pod.

use std::{
    fmt,
    panic::resume_unwind,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use serde_json::{Value, json};

use crate::{Apps, pod};

/// Path prefix of the Dapr HTTP API. The test app sends requests with this prefix to its daprd,
/// which can be a sidecar or a shared instance.
pub const DAPR: &str = "/v1.0";

/// Makes an app generate calls, and returns the app's report. `load` describes the calls and is
/// posted to the app's `/load` endpoint.
///
/// # Errors
/// Fails if the app has no ready pod, or the pod terminates before it responds.
pub fn run(apps: &Apps<'_>, app: &str, load: &Value) -> Result<Value> {
    run_in(apps, &pod(apps.kube, app)?, load)
}

fn run_in(apps: &Apps<'_>, pod: &str, load: &Value) -> Result<Value> {
    let outcome = apps.kube.call(pod, "load", Some(&load.to_string()))?;
    serde_json::from_str(&outcome).context("failed to parse the load report")
}

/// Makes `front` call the URLs at this rate per second until `work` returns. Returns the totals of the
/// calls, and the result of `work`.
///
/// # Errors
/// Fails if [`run`] fails.
pub fn during<T: Send>(
    apps: &Apps<'_>,
    urls: &[String],
    rate: u32,
    work: impl FnOnce() -> T + Send,
) -> Result<(Outcome, T)> {
    let load = short_load(urls, rate);
    repeat_during(|| Ok(vec![run(apps, "front", &load)?]), work)
}

/// Like [`during`], but each of `pods` makes the calls.
pub(crate) fn in_pods_during<T: Send>(
    apps: &Apps<'_>,
    pods: &[&str],
    urls: &[String],
    rate: u32,
    work: impl FnOnce() -> T + Send,
) -> Result<(Outcome, T)> {
    let load = &short_load(urls, rate);
    let round = || {
        thread::scope(|scope| {
            let runs: Vec<_> = pods
                .iter()
                .map(|pod| scope.spawn(move || run_in(apps, pod, load)))
                .collect();
            runs.into_iter()
                .map(|run| run.join().unwrap_or_else(|panic| resume_unwind(panic)))
                .collect::<Result<Vec<_>>>()
        })
    };
    repeat_during(round, work)
}

fn short_load(urls: &[String], rate: u32) -> Value {
    json!({"urls": urls, "rate": rate, "seconds": 2, "keep": true})
}

/// Repeats `round` until `work` returns, and adds up the reports of all rounds.
fn repeat_during<T: Send>(
    round: impl Fn() -> Result<Vec<Value>>,
    work: impl FnOnce() -> T + Send,
) -> Result<(Outcome, T)> {
    let mut outcome = Outcome::default();
    thread::scope(|scope| {
        let worker = scope.spawn(work);
        while !worker.is_finished() {
            let started = Instant::now();
            for report in round()? {
                outcome.add(started, &report);
            }
        }
        let result = worker.join().unwrap_or_else(|panic| resume_unwind(panic));
        Ok((outcome, result))
    })
}

/// Accumulated results of one or more load runs.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// Total number of calls.
    pub calls: u64,
    /// Number of failed calls.
    pub failed: u64,
    /// Duration of the slowest call.
    pub slowest: Duration,
    /// Start time and error message of failed calls. Each run reports only its first few failures.
    pub failures: Vec<(Instant, String)>,
    /// URL and response body of each successful call, if the load has asked to keep them.
    pub responses: Vec<(String, String)>,
}

// === impl Outcome ===

impl Outcome {
    /// Adds a report from [`run`] to the totals. `started` is the time at which that run began.
    pub fn add(&mut self, started: Instant, outcome: &Value) {
        let number = |name: &str| outcome[name].as_u64().unwrap_or_default();
        self.calls += number("calls");
        self.failed += number("failed");
        self.slowest = self
            .slowest
            .max(Duration::from_millis(number("slowest_ms")));
        let responses = serde_json::from_value::<Vec<_>>(outcome["answers"].clone());
        self.responses.extend(responses.unwrap_or_default());
        let failures = outcome["failures"].as_array().into_iter().flatten();
        let failures = failures.filter_map(Value::as_str);
        self.failures
            .extend(failures.map(|text| (started + failure_offset(text), text.to_owned())));
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let calls = self.calls;
        let slowest = self.slowest;
        let failed = self.failed;
        write!(f, "{calls} calls, slowest {slowest:.2?}, {failed} failed")
    }
}

/// Parses the elapsed time in a failure message such as `after 2.31s, URL: error`. Returns zero if
/// the message has a different format.
fn failure_offset(failure: &str) -> Duration {
    let text = failure
        .strip_prefix("after ")
        .and_then(|rest| rest.split(',').next());
    let text = text.unwrap_or_default();
    let units = [("ms", 1e-3), ("µs", 1e-6), ("s", 1.0)];
    let read = |(unit, factor): (&str, f64)| {
        let number: f64 = text.strip_suffix(unit)?.parse().ok()?;
        Duration::try_from_secs_f64(number * factor).ok()
    };
    units.into_iter().find_map(read).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_time_offset_of_failure() {
        let read = ["after 2.31s, /x: y", "after 350.12ms, /x: y"].map(failure_offset);
        assert_eq!(read, [2_310_000, 350_120].map(Duration::from_micros));
    }
}
