use crate::sidecar::Sidecar;
use axum::http::Method;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, timeout};

/// Timeout of a single call.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of failures that are reported in detail.
const MAX_REPORTED_FAILURES: usize = 20;

/// Specification of a load test. By default, calls are sent at a constant rate, regardless of response
/// times.
#[derive(Deserialize)]
pub(crate) struct Load {
    /// URLs to call in round-robin order. A URL that starts with a slash is a path on daprd.
    urls: Vec<String>,
    /// Body to POST. Each `#` is replaced by the call's sequence number. If there is no body, calls
    /// use GET.
    #[serde(default)]
    body: Option<String>,
    /// If true, the outcome includes the response bodies.
    #[serde(default)]
    keep: bool,
    /// Calls per second.
    rate: u32,
    seconds: u32,
    /// If set, a call waits while this many calls are in flight.
    max_in_flight: Option<usize>,
}

/// Result of a load test.
#[derive(Default, Serialize)]
pub(crate) struct Outcome {
    calls: usize,
    failed: usize,
    /// Median duration of all calls, in microseconds.
    median_us: u128,
    slowest_ms: u128,
    /// Longest time in which no call succeeded, in milliseconds.
    longest_outage_ms: u128,
    /// Start time and URL of the slowest call.
    slowest: String,
    /// The first few failed calls, each with its start time, URL and error.
    failures: Vec<String>,
    /// URL and response body of each successful call, in call order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    answers: Vec<(String, String)>,
}

/// Sends the calls and waits for all responses.
pub(crate) async fn run(sidecar: &Sidecar, load: Load) -> Outcome {
    let start = Instant::now();
    let mut tick = interval(Duration::from_secs(1) / load.rate.max(1));
    // Catch up on missed ticks, to keep the requested rate.
    tick.set_missed_tick_behavior(MissedTickBehavior::Burst);
    let mut calls = JoinSet::new();
    let mut completed = Vec::new();
    let total = usize::try_from(load.rate * load.seconds).unwrap_or(usize::MAX);
    for (number, url) in load.urls.iter().cycle().take(total).enumerate() {
        tick.tick().await;
        if load.max_in_flight.is_some_and(|max| calls.len() >= max) {
            completed.extend(calls.join_next().await.and_then(Result::ok));
        }
        let body = load.body.as_ref();
        let body = body.map(|body| body.replace('#', &number.to_string()));
        let sidecar = sidecar.clone();
        let url = url.clone();
        calls.spawn(call(sidecar, PlannedCall { number, url, body }, start));
    }
    let mut outcome = Outcome::default();
    let sending = start.elapsed();
    completed.extend(calls.join_all().await);
    outcome.longest_outage_ms = longest_outage(&completed, sending).as_millis();
    completed.sort_unstable_by_key(|call| call.latency);
    let median = completed.get(completed.len() / 2);
    outcome.median_us = median.map_or(0, |call| call.latency.as_micros());
    completed.sort_unstable_by_key(|call| call.planned.number);
    for call in completed {
        outcome.add(call, load.keep);
    }
    outcome
}

fn longest_outage(calls: &[Call], duration: Duration) -> Duration {
    let successes = calls.iter().filter(|call| call.result.is_ok());
    let mut times: Vec<_> = successes.map(|call| call.ended.min(duration)).collect();
    times.extend([Duration::ZERO, duration]);
    times.sort_unstable();
    let gaps = times.iter().zip(times.iter().skip(1));
    let longest = gaps
        .map(|(earlier, later)| later.saturating_sub(*earlier))
        .max();
    longest.unwrap_or_default()
}

/// A call that has not been sent yet.
struct PlannedCall {
    number: usize,
    url: String,
    body: Option<String>,
}

/// A completed call.
struct Call {
    planned: PlannedCall,
    /// Start time and URL of the call.
    label: String,
    latency: Duration,
    /// Time from the start of the load until the response.
    ended: Duration,
    result: Result<String, String>,
}

async fn call(sidecar: Sidecar, planned: PlannedCall, start: Instant) -> Call {
    let sent = Instant::now();
    let label = format!("after {:.2?}, {}", start.elapsed(), planned.url);
    let (method, body) = match &planned.body {
        Some(body) => (Method::POST, Bytes::from(body.clone())),
        None => (Method::GET, Bytes::new()),
    };
    let called = timeout(CALL_TIMEOUT, sidecar.fetch(method, &planned.url, body)).await;
    let text = |body: Bytes| String::from_utf8_lossy(&body).into_owned();
    let result = match called {
        Err(_) => Err("no answer".to_owned()),
        Ok(Err(error)) => Err(error),
        Ok(Ok((status, body))) if status.is_success() => Ok(text(body)),
        Ok(Ok((status, body))) => Err(format!("{status} {}", text(body))),
    };
    let latency = sent.elapsed();
    Call {
        planned,
        label,
        latency,
        ended: start.elapsed(),
        result,
    }
}

impl Outcome {
    fn add(&mut self, call: Call, keep: bool) {
        self.calls += 1;
        if call.latency.as_millis() > self.slowest_ms {
            self.slowest_ms = call.latency.as_millis();
            self.slowest.clone_from(&call.label);
        }
        match call.result {
            Err(why) => self.fail(format!("{}: {why}", call.label)),
            Ok(body) if keep => self.answers.push((call.planned.url, body)),
            Ok(_) => {}
        }
    }

    fn fail(&mut self, failure: String) {
        self.failed += 1;
        self.failures
            .extend((self.failures.len() < MAX_REPORTED_FAILURES).then_some(failure));
    }
}
