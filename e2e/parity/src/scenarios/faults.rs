//! Scenarios in which a process crashes or freezes.

use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::json;
use tokio::time::sleep;
use trilby_scheduler_core::{Partition, Quorum};
use trilby_test_process::{Signal, signal};
use trilby_testbed::{APP_ID, APP_NAMESPACE, Node, Testbed, eventually, placements, schedulers};

use crate::{outcome::Outcome, run::Run};

/// Kills all schedulers while they hold jobs, and starts Dapr's scheduler on their volumes. Dapr's
/// scheduler cannot use PostgreSQL, so with that store the same schedulers start again.
pub(super) async fn crash_and_rollback(run: &mut Run) -> Result<Outcome> {
    let batch = json!({"name": "job", "count": 200, "due_seconds": 15, "spread_seconds": 2});
    run.submit("jobs", batch).await?;
    for &scheduler in run.testbed.schedulers() {
        run.testbed.member(scheduler)?.kill()?;
    }
    if run.testbed.databases().is_none() {
        run.testbed.install(&run.dapr.join("scheduler"))?;
    }
    // A replica's etcd exits shortly after the replica, and holds its ports until then.
    sleep(Duration::from_secs(1)).await;
    for &scheduler in run.testbed.schedulers() {
        run.testbed.member(scheduler)?.restart()?;
    }
    run.finish().await
}

/// Kills and restarts the scheduler that fires the running workflows.
pub(super) async fn scheduler_crash(run: &mut Run) -> Result<Outcome> {
    let batch = json!({"name": "timed", "count": 100, "steps": 3, "due_seconds": 1});
    run.submit("workflows", batch).await?;
    run.wait_until(|outcome| outcome.ran >= 150).await?;
    crash(&run.testbed, firing_scheduler(&run.testbed).await?).await?;
    run.finish().await
}

/// Kills a process, and starts it again after a second.
async fn crash(testbed: &Testbed, node: Node) -> Result<()> {
    testbed.member(node)?.kill()?;
    sleep(Duration::from_secs(1)).await;
    testbed.member(node)?.restart()
}

/// Returns the scheduler that fires the app's workflows in Trilby. Dapr spreads them over all replicas.
async fn firing_scheduler(testbed: &Testbed) -> Result<Node> {
    if testbed.databases().is_some() {
        return schedulers::leader(testbed).await;
    }
    let step = format!(
        "actorreminder||{APP_NAMESPACE}||dapr.internal.{APP_NAMESPACE}.{APP_ID}.workflow||any||start"
    );
    let count = testbed.schedulers().len() as u64;
    let owner = (0..).zip(testbed.schedulers()).find(|&(index, _)| {
        let quorum = Quorum {
            partition: Partition { index, count },
            assigns_by_app: true,
            ..Quorum::default()
        };
        quorum.owns(&step, 0)
    });
    Ok(*owner.context("no scheduler owns the app's workflows")?.1)
}

/// Freezes one of two hosts before their reminders are due, and waits until it is held.
async fn freeze_host(run: &mut Run) -> Result<()> {
    run.add_host(Node::Sidecar(1)).await?;
    run.reset_clock();
    let batch = json!({"name": "alarm", "count": 40, "due_seconds": 25});
    run.submit("reminders", batch).await?;
    signal(run.testbed.member(Node::Sidecar(1))?.pid()?, Signal::STOP)?;
    // Placement notices the frozen host within 5 s.
    sleep(Duration::from_secs(8)).await;
    Ok(())
}

/// Replaces the only other host during a hold.
pub(super) async fn frozen_host(run: &mut Run) -> Result<Outcome> {
    freeze_host(run).await?;
    run.add_host(Node::Sidecar(2)).await?;
    signal(run.testbed.member(Node::Sidecar(0))?.pid()?, Signal::TERM)?;
    // The new host receives no actors during a hold, so no reminder runs until about 70 s after the
    // freeze. `finish` alone would give up at that time.
    run.wait_until(|outcome| outcome.ran > 0).await?;
    run.finish().await
}

/// Kills the scheduler that has seen the loss of a held host.
pub(super) async fn crash_during_hold(run: &mut Run) -> Result<Outcome> {
    freeze_host(run).await?;
    crash(&run.testbed, firing_scheduler(&run.testbed).await?).await?;
    run.finish().await
}

/// Kills placement's leader three times, each time before the hold of a frozen host has ended.
pub(super) async fn prolonged_hold(run: &mut Run) -> Result<Outcome> {
    // Outside Kubernetes, a hold lasts for 62 s.
    let pause = Duration::from_secs(32);
    freeze_host(run).await?;
    sleep(pause).await;
    for _ in 0..3 {
        let leader = eventually(async || placements::leader(&run.testbed).await).await?;
        crash(&run.testbed, leader).await?;
        sleep(pause).await;
    }
    run.finish().await
}

/// Kills one of two hosts while reminders become due.
pub(super) async fn killed_host(run: &mut Run) -> Result<Outcome> {
    run.add_host(Node::Sidecar(1)).await?;
    run.reset_clock();
    let batch = json!({"name": "alarm", "count": 200, "due_seconds": 5, "spread_seconds": 10});
    run.submit("reminders", batch).await?;
    run.wait_until(|outcome| outcome.ran >= 50).await?;
    run.testbed.member(Node::Sidecar(1))?.kill()?;
    run.finish().await
}
