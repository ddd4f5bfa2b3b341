//! Scenarios in which scheduler replicas leave and join while work keeps arriving (docs/adr/0027).

use std::{process::Command, time::Duration};

use anyhow::Result;
use serde_json::{Value, json};
use tokio::{
    select,
    time::{interval, sleep},
    try_join,
};
use trilby_proto::etcd::{DeleteRangeRequest, PutRequest, kv_client::KvClient};
use trilby_scheduler_core::etcd::membership::Replica;
use trilby_test_process::output;
use trilby_testbed::{Node, Testbed, port, schedulers::connect_to_etcd};

use crate::{outcome::Outcome, run::Run};

const RESTART_INTERVAL: Duration = Duration::from_secs(12);
const CUT_INTERVAL: Duration = Duration::from_secs(17);
const CHURN_INTERVAL: Duration = Duration::from_secs(2);
/// How long the simulated replica stays. The other replicas need this time to publish the new list.
const VISIT: Duration = Duration::from_millis(200);

/// Restarts each scheduler eight times, one at a time, while workflows keep starting.
///
/// Few of Dapr's restarts delay requests, but then many. Trilby's pause can delay single requests.
/// With a small number of restarts, chance would decide the comparison.
pub(super) async fn rolling_restart(run: &mut Run) -> Result<Outcome> {
    let batch = json!({
        "name": "steady", "count": 576, "steps": 2, "width": 2, "submit_seconds": 288,
    });
    try_join!(run.submit("workflows", batch), restart(&run.testbed, 8))?;
    run.finish().await
}

/// Runs workflows with parallel activities and slow steps.
pub(super) async fn slow_steps(run: &mut Run) -> Result<Outcome> {
    let batch = json!({
        "name": "slow", "count": 500, "width": 3, "step_seconds": 1, "named": true,
        "submit_seconds": 100,
    });
    interrupt(run, batch, 2).await
}

/// Runs parents with one child each. Both have slow steps and a timer.
pub(super) async fn slow_families(run: &mut Run) -> Result<Outcome> {
    let batch = json!({
        "name": "family", "count": 1000, "children": 1, "width": 2, "due_seconds": 1,
        "step_seconds": 1, "named": true, "submit_seconds": 216,
    });
    interrupt(run, batch, 6).await
}

/// Runs a batch of workflows during `rounds` of restarts and during cut connections. Then revives those
/// that have stalled, as docs/guides/troubleshoot-scheduler.md describes.
async fn interrupt(run: &Run, batch: Value, rounds: usize) -> Result<Outcome> {
    let restarts = restart(&run.testbed, rounds);
    let work = async { try_join!(run.submit("workflows", batch), restarts) };
    select! {
        submitted = work => submitted?,
        Err(error) = keep_cutting_connections() => return Err(error),
    };
    let stalled = run.finish().await?.lost;
    run.revive_workflows().await?;
    let mut outcome = run.finish().await?;
    outcome.stalled = stalled;
    Ok(outcome)
}

/// Cancels the steps of timers after they have started an activity, and before daprd has saved that.
pub(super) async fn interrupted_timers(run: &mut Run) -> Result<Outcome> {
    let batch = json!({"name": "timed", "count": 10, "steps": 2, "due_seconds": 5});
    run.submit("workflows", batch).await?;
    run.wait_until(|outcome| outcome.ran >= 10).await?;
    // The workflows save their timers meanwhile.
    sleep(Duration::from_secs(2)).await;
    redis(&["client", "pause", "60000", "write"])?;
    // The timers fire meanwhile. Trilby runs no activity of a step that is not saved.
    sleep(Duration::from_secs(4)).await;
    cut_connections()?;
    // daprd would repeat the writes unless it has canceled their steps first.
    sleep(Duration::from_millis(200)).await;
    redis(&["client", "kill", "type", "normal"])?;
    redis(&["client", "unpause"])?;
    run.finish().await
}

/// Lets a simulated replica join and leave again every two seconds, while work keeps arriving.
pub(super) async fn churn(run: &mut Run) -> Result<Outcome> {
    let workflows = json!({"name": "steady", "count": 60, "submit_seconds": 30});
    let jobs = json!({"name": "job", "count": 150, "due_seconds": 1, "submit_seconds": 30});
    // A canceled visit would leave its key behind, and the jobs of that replica would never fire.
    try_join!(
        run.submit("workflows", workflows),
        run.submit("jobs", jobs),
        visit(16)
    )?;
    run.finish().await
}

async fn restart(testbed: &Testbed, rounds: usize) -> Result<()> {
    let mut ticks = interval(RESTART_INTERVAL);
    for replica in testbed.schedulers().repeat(rounds) {
        ticks.tick().await;
        testbed.terminate(replica).await?;
        testbed.member(replica)?.restart()?;
    }
    Ok(())
}

async fn keep_cutting_connections() -> Result<!> {
    loop {
        sleep(CUT_INTERVAL).await;
        cut_connections()?;
    }
}

/// Resets the connections of the sidecar to all schedulers, as a restarting proxy would.
fn cut_connections() -> Result<()> {
    let mut ss = Command::new("ss");
    ss.arg(format!("--net={}", Node::Sidecar(0)));
    ss.args(["--kill", "--tcp", "dport", &port::SCHEDULER.to_string()]);
    output(&mut ss).map(drop)
}

/// Sends a command to the actor state store.
fn redis(command: &[&str]) -> Result<()> {
    output(Command::new("redis-cli").arg("-e").args(command)).map(drop)
}

/// Repeatedly adds and deletes a leadership key, which both control planes treat as a replica.
async fn visit(times: usize) -> Result<()> {
    let host = Node::Scheduler(0);
    let mut etcd = KvClient::new(connect_to_etcd(host).await?);
    let visitor = Replica::new("visitor", 1, host.address(port::SCHEDULER));
    let key = visitor.key().to_owned();
    let mut ticks = interval(CHURN_INTERVAL);
    for _ in 0..times {
        ticks.tick().await;
        etcd.put(PutRequest {
            key: key.clone().into(),
            value: visitor.value(Node::SCHEDULERS.len() + 1).into(),
            ..PutRequest::default()
        })
        .await?;
        sleep(VISIT).await;
        etcd.delete_range(DeleteRangeRequest {
            key: key.clone().into(),
            ..DeleteRangeRequest::default()
        })
        .await?;
    }
    Ok(())
}
