//! The hostile-tenant test. One namespace attacks the scheduler, and the test measures the effect
//! on a victim namespace.

mod attacks;
mod client;
mod growth;

use std::{thread, time::Duration};

use anyhow::{Context, Result};
use tokio::{runtime, sync::oneshot, time::sleep};
use tokio_util::sync::CancellationToken;
use trilby_test_process::summary;
use trilby_testbed::{Node, Testbed, workload::History};

use self::{client::Tally, growth::Growth};
use crate::{
    check::Report,
    flags::{Flags, or_all},
    workload::Workload,
};

/// The interval of the victim's repeating jobs.
const PERIOD: Duration = Duration::from_secs(1);
const MAX_LATENESS: Duration = Duration::from_secs(2);
/// How long the victim's workload runs before any attack starts. At the end of this time, the test
/// measures the baseline memory and disk usage.
const WARM_UP: Duration = Duration::from_secs(5);

/// Runs the hostile-tenant test. Returns true if the victim lost nothing and was on time, and if the
/// memory and disk usage of the replicas leveled off.
pub(crate) async fn run(flags: &Flags, testbed: &Testbed, history: &History) -> Result<bool> {
    let victim = [Node::Sidecar(0)];
    testbed.start(&[Node::Sentry]).await?;
    testbed.start(&Node::SCHEDULERS).await?;
    testbed.start(&victim).await?;
    let workload = Workload::start(testbed, history, &victim, PERIOD).await?;
    sleep(WARM_UP).await;

    let mut growth = Growth::baseline(testbed)?;
    let tally = Tally::default();
    let stop = CancellationToken::new();
    let attackers = start_attackers(flags, testbed, &tally, &stop);
    tokio::select! {
        () = growth.follow(testbed, history, flags.duration()?) => stop.cancel(),
        error = attackers => return Err(error.context("the attackers panicked")?),
    }
    let report = workload.finish().await;

    println!("\n{tally}");
    summary::table("growth", &growth);
    report.publish();
    let failures = [tally.failures(), growth.failures(), failures(&report)].concat();
    failures.iter().for_each(summary::problem);
    Ok(failures.is_empty() && report.violations.is_empty())
}

/// Runs the attacks on a separate thread, so that they cannot delay the victim's app. The returned
/// channel receives an error if the attacks cannot start.
fn start_attackers(
    flags: &Flags,
    testbed: &Testbed,
    tally: &Tally,
    stop: &CancellationToken,
) -> oneshot::Receiver<anyhow::Error> {
    let attacks = or_all(&flags.attacks).to_vec();
    let anchors = testbed.trust_anchors();
    let tally = tally.clone();
    let stop = stop.clone();
    let (failed, failure) = oneshot::channel();
    let attack = move || {
        let runtime = runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let attacks = attacks::run(&attacks, &anchors, &tally);
        runtime
            .block_on(stop.run_until_cancelled(attacks))
            .transpose()
    };
    thread::spawn(move || attack().map_err(|error| failed.send(error)));
    failure
}

fn failures(report: &Report) -> Vec<String> {
    let lateness = report.repeating_lateness.max(report.one_shot_lateness);
    let counts = &report.counts;
    let mut failures = Vec::new();
    summary::outcome(format!(
        "The other tenant's jobs were at most {lateness:.2?} late."
    ));
    if lateness > MAX_LATENESS {
        failures.push(format!(
            "a job of the victim was {lateness:.2?} late; the limit is {MAX_LATENESS:?}"
        ));
    }
    // Stopping the workload can cancel one request.
    let rejected = counts.requested - counts.acknowledged;
    if rejected > 1 {
        failures.push(format!("the victim failed to schedule {rejected} jobs"));
    }
    failures
}
