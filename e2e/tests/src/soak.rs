//! The soak test. It runs the control plane for hours while apps make calls and the cluster
//! undergoes routine changes. The test checks for resource leaks, busy loops and failed calls.

mod changes;
mod job;
mod samples;

use std::{
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail};
use serde_json::json;

use crate::{
    Apps, Install,
    load::{self, DAPR, Outcome},
    modes::rolled_out,
    rollout::SHUTDOWN_DELAY,
};
use changes::CHANGES;
use job::Job;
use samples::Samples;

/// The app that receives the calls. It is restarted, scaled and reconfigured throughout the test.
const CALLEE: &str = "back";
/// The app that makes the calls. It is never changed.
const CALLER: &str = "caller";

/// A Resiliency manifest that makes the calling app retry failed service invocations and actor
/// calls.
const RETRIES: &str = include_str!("../../manifests/retries.yaml");

/// Chart values that run several replicas of each service, and enable the opt-in features that
/// protect calls.
const VALUES: [&str; 3] = [
    "global.ha.enabled=true",
    "dapr_operator.canary.enabled=true",
    SHUTDOWN_DELAY,
];
/// Calls per second to each URL.
const RATE: u32 = 10;
/// Duration of one batch of calls, in seconds.
const BATCH_SECONDS: u32 = 20;
const CHANGE_INTERVAL: Duration = Duration::from_secs(20);
const SAMPLE_INTERVAL: Duration = Duration::from_secs(30);
/// Time without load at the end of the test, so that the last samples show idle processes.
const IDLE_PERIOD: Duration = Duration::from_mins(2);

/// Runs the soak test for the duration `time`. Prints each cluster change and each failed call
/// immediately. At the end, prints a table of metric trends.
///
/// # Errors
/// Fails if the release or the apps cannot be installed, or if a cluster change fails. Also fails
/// if a service leaks resources or uses CPU while idle, or if a call or job delivery is lost.
pub fn run(install: &Install<'_>, apps: &Apps<'_>, time: Duration) -> Result<()> {
    prepare(install, apps)?;
    let job = Job::schedule(apps)?;
    let done = AtomicBool::new(false);
    let (calls, changed, samples) = thread::scope(|scope| {
        let calls = scope.spawn(|| call(apps, &done));
        let changing = scope.spawn(|| change(install, apps, &done));
        let sampled = sample(install, Samples::new(), time);
        done.store(true, Ordering::Relaxed);
        let calls = calls
            .join()
            .map_err(|_| anyhow::anyhow!("the thread that makes calls panicked"))?;
        let changed = changing
            .join()
            .map_err(|_| anyhow::anyhow!("the thread that changes the cluster panicked"))?;
        Ok::<_, anyhow::Error>((calls, changed, sampled?))
    })?;
    let samples = sample(install, samples, IDLE_PERIOD)?;
    // The samples took hours to collect, so print the table even if a change failed.
    let lost = job.lost(apps);
    report(&calls, &samples, lost?).and(changed)
}

fn prepare(install: &Install<'_>, apps: &Apps<'_>) -> Result<()> {
    install.up_with(&VALUES)?;
    apps.up()?;
    changes::scale(apps, 2)?;
    apps.kube.apply(RETRIES)?;
    apps.kube
        .apply(&apps.late(CALLER, "dapr.io/log-level: info"))?;
    rolled_out(apps, &format!("deployment/{CALLER}"))
}

/// Calls three targets until `done` is set: the app `back`, the actors of that app, and the state
/// store. Prints the failures after each batch of calls.
fn call(apps: &Apps<'_>, done: &AtomicBool) -> Outcome {
    let urls = [
        format!("{DAPR}/invoke/{CALLEE}/method/hello"),
        format!("{DAPR}/actors/counter/one/method/increment"),
        format!("{DAPR}/state/statestore/soak"),
        format!("{DAPR}/actors/counter/two/method/increment"),
    ];
    let request = json!({"urls": urls, "rate": RATE * 4, "seconds": BATCH_SECONDS});
    let mut all = Outcome::default();
    while !done.load(Ordering::Relaxed) {
        let started = Instant::now();
        let printed = all.failures.len();
        match load::run(apps, CALLER, &request) {
            Ok(outcome) => all.add(started, &outcome),
            Err(error) => {
                all.failed += 1;
                all.failures.push((started, format!("{error:#}")));
            }
        }
        for (_, failure) in &all.failures[printed..] {
            println!("{}  call failed: {failure}", clock());
        }
    }
    all
}

fn change(install: &Install<'_>, apps: &Apps<'_>, done: &AtomicBool) -> Result<()> {
    for round in 0.. {
        for (description, change) in CHANGES {
            if done.load(Ordering::Relaxed) {
                return Ok(());
            }
            println!("{}  {description}", clock());
            change(install, apps, round).with_context(|| description)?;
            thread::sleep(CHANGE_INTERVAL);
        }
    }
    Ok(())
}

fn sample(install: &Install<'_>, mut samples: Samples, time: Duration) -> Result<Samples> {
    let started = Instant::now();
    while started.elapsed() < time {
        samples.take(install.kube)?;
        thread::sleep(SAMPLE_INTERVAL.min(time.saturating_sub(started.elapsed())));
    }
    samples.take(install.kube)?;
    Ok(samples)
}

fn report(calls: &Outcome, samples: &Samples, lost: u64) -> Result<()> {
    println!("\n{}\n{calls}; {lost} job ticks lost", samples.table());
    let mut problems = samples.problems();
    if lost > 0 {
        problems.push(format!("{lost} job ticks were lost"));
    }
    if calls.failed > 0 {
        problems.push(format!("{} calls failed", calls.failed));
    }
    if problems.is_empty() {
        return Ok(());
    }
    bail!("{}", problems.join("; "))
}

/// Returns the time of day in UTC, for comparison with service logs.
fn clock() -> String {
    let now = std::time::UNIX_EPOCH
        .elapsed()
        .unwrap_or_default()
        .as_secs();
    format!(
        "{:02}:{:02}:{:02}",
        now / 3600 % 24,
        now / 60 % 60,
        now % 60
    )
}
