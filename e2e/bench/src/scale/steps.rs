//! The measurements. Each of them begins and ends with a steady load.

use std::{fs, path::Path, time::Duration};

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use tokio::time::sleep;
use trilby_test_process::{Signal, signal};
use trilby_testbed::{Node, schedulers::is_etcd_leader};

use super::{Scheduler, bulk, cluster::Cluster, report, steady};

/// How long the delays are observed while nothing else happens.
pub(super) const REST: Duration = Duration::from_secs(15);
/// How long the delays are still observed after a command, to include the ticks that it held up.
const AFTERMATH: Duration = Duration::from_secs(2);
/// After this time, every one-shot job that was acknowledged earlier is overdue.
pub(super) const ONE_SHOT_HORIZON: Duration = Duration::from_secs(18);
pub(super) const FIRST_REPLICA: Node = Node::Scheduler(0);

/// Restores the bulk jobs into a replica that has only the jobs of the load.
pub(super) async fn restore(cluster: &Cluster<'_>, file: &Path) -> Result<()> {
    let is_steady = async || steady::check_steady(cluster.history);
    cluster.wait(cluster.deadline(), is_steady).await?;
    rest(cluster).await;
    let arguments = [
        "restore",
        "--merge",
        "--missed-ticks=all",
        "--other-installation",
    ];
    let start = cluster.history.now();
    cluster
        .trilby(FIRST_REPLICA, &arguments, Some(file))
        .await?;
    report::time("duration of the restore", cluster.elapsed(start));
    sleep(AFTERMATH).await;
    report::delays("during the restore", &cluster.figures(start));
    let end = cluster.history.now();
    cluster.settle(cluster.deadline()).await?;
    // The restored jobs are released at the end of the restore, which can also delay other jobs.
    sleep(REST).await;
    report::delays("right after the restore", &cluster.figures(end));
    cluster.report_memory()
}

/// Takes a backup, and verifies it.
pub(super) async fn backup(cluster: &Cluster<'_>) -> Result<()> {
    report::heading("Backup");
    rest(cluster).await;
    let file = cluster
        .testbed
        .admin_directory(FIRST_REPLICA)
        .join("backup");
    let start = cluster.history.now();
    cluster
        .trilby(FIRST_REPLICA, &["backup"], Some(&file))
        .await?;
    report::time("duration of the backup", cluster.elapsed(start));
    sleep(AFTERMATH).await;
    report::delays("during the backup", &cluster.figures(start));
    let size = format!("{} MiB", fs::metadata(&file)?.len() >> 20);
    report::figure("size of the backup", size);
    cluster.report_memory()?;
    check_bulk_jobs(cluster, &file).await
}

/// Restarts every replica as a StatefulSet does. If that times out, reports what was observed.
/// Fails if Trilby's scheduler has lost a job.
pub(super) async fn restart(cluster: &Cluster<'_>, scheduler: Scheduler) -> Result<()> {
    let replicas = cluster.testbed.schedulers().len();
    let step = if replicas == 1 {
        "Restart"
    } else {
        "Rolling update"
    };
    report::heading(step);
    let start = cluster.history.now();
    let restarted = restart_replicas(cluster).await;
    sleep(ONE_SHOT_HORIZON).await;
    let figures = cluster.figures(start);
    report::losses(&figures);
    restarted.and(cluster.report_memory())?;
    report::outcome(&format!("{step} of {scheduler:?}"), &figures);
    match scheduler {
        Scheduler::Trilby => figures.ensure_no_loss(),
        Scheduler::Dapr => Ok(()),
    }
}

/// Destroys the etcd leader and another replica, and recovers from the third.
pub(super) async fn recover(cluster: &Cluster<'_>) -> Result<()> {
    report::heading("Recovery");
    let survivor = follower().await?;
    let disaster = cluster.history.now();
    let oldest = Timestamp::now() - Duration::from_mins(1);
    let accept = format!("--accept-data-as-of={oldest}");
    replace_all_but(cluster, survivor)?;
    let dry_run = ["recover", &accept, "--dry-run"];
    let plan = async || cluster.trilby(survivor, &dry_run, None).await;
    cluster.wait(cluster.deadline(), plan).await?;
    report::time(
        "from the loss until `recover` was run",
        cluster.elapsed(disaster),
    );

    let start = cluster.history.now();
    let recovered = cluster
        .trilby(survivor, &["recover", &accept], None)
        .await?;
    ensure!(recovered["hadQuorum"] == false, "the quorum was not lost");
    report::time("duration of `recover`", cluster.elapsed(start));
    cluster.settle(cluster.deadline()).await?;
    report::resumption("`recover`", start, &cluster.figures(start));

    sleep(ONE_SHOT_HORIZON).await;
    report::losses(&cluster.figures(disaster));
    cluster.report_memory()?;
    let file = cluster
        .testbed
        .admin_directory(FIRST_REPLICA)
        .join("backup");
    cluster.trilby(survivor, &["backup"], Some(&file)).await?;
    check_bulk_jobs(cluster, &file).await
}

/// Reports the delays while nothing else happens.
pub(super) async fn rest(cluster: &Cluster<'_>) {
    let start = cluster.history.now();
    sleep(REST).await;
    report::delays("at rest", &cluster.figures(start));
}

async fn restart_replicas(cluster: &Cluster<'_>) -> Result<()> {
    let testbed = cluster.testbed;
    let deadline = cluster.deadline();
    let mut start = Duration::ZERO;
    for &node in testbed.schedulers().iter().rev() {
        let stop = cluster.history.now();
        testbed.terminate(node).await?;
        report::time(
            &format!("from SIGTERM until {node} exited"),
            cluster.elapsed(stop),
        );
        start = cluster.history.now();
        testbed.member(node)?.restart()?;
        let is_ready = async || testbed.check_ready(&[node]).await;
        cluster.wait(deadline, is_ready).await?;
        report::time(
            &format!("from its start until {node} was ready"),
            cluster.elapsed(start),
        );
    }
    if cluster.bulk_bytes.is_some() {
        let is_loaded = async || cluster.check_loaded().await;
        cluster.wait(deadline, is_loaded).await?;
        report::time(
            "from the last start until all jobs were loaded",
            cluster.elapsed(start),
        );
    }
    // The deliveries from before the last start must not count as a steady load.
    sleep(REST.saturating_sub(cluster.elapsed(start))).await;
    cluster.settle(deadline).await?;
    report::resumption("the last start", start, &cluster.figures(start));
    Ok(())
}

/// Returns a replica whose etcd is not the leader, and may therefore lack the latest writes.
async fn follower() -> Result<Node> {
    let is_leader = is_etcd_leader(FIRST_REPLICA).await?;
    Ok(if is_leader {
        Node::Scheduler(1)
    } else {
        FIRST_REPLICA
    })
}

/// Kills the other replicas at the same moment, and starts them with empty volumes.
fn replace_all_but(cluster: &Cluster<'_>, survivor: Node) -> Result<()> {
    let testbed = cluster.testbed;
    let lost = Node::SCHEDULERS
        .into_iter()
        .filter(|node| *node != survivor);
    for node in lost.clone() {
        signal(testbed.etcd_pid(node)?, Signal::KILL)?;
        signal(testbed.member(node)?.pid()?, Signal::KILL)?;
    }
    for node in lost {
        testbed.member(node)?.kill()?;
        fs::remove_dir_all(testbed.volume(node))?;
        fs::create_dir(testbed.volume(node))?;
        testbed.member(node)?.restart()?;
    }
    Ok(())
}

/// Fails unless a backup is intact and contains all bulk jobs. Deletes the backup.
async fn check_bulk_jobs(cluster: &Cluster<'_>, file: &Path) -> Result<()> {
    let arguments = ["restore", "--dry-run", "--merge", "--missed-ticks=skip"];
    let contents = cluster
        .trilby(FIRST_REPLICA, &arguments, Some(file))
        .await?;
    fs::remove_file(file)?;
    let namespaces = contents["namespaces"].as_object();
    let namespaces = namespaces.context("the report lists no namespaces")?.iter();
    let bulk = namespaces.filter(|(name, _)| name.starts_with(bulk::NAMESPACE_PREFIX));
    let found: u64 = bulk.filter_map(|(_, jobs)| jobs.as_u64()).sum();
    let expected = cluster.flags.jobs;
    report::figure("bulk jobs in a backup", format!("{found} of {expected}"));
    ensure!(found == expected, "the backup has a wrong number of jobs");
    Ok(())
}
