//! Measures how a backlog of due jobs drains into one sidecar.

use std::{collections::HashSet, time::Duration};

use anyhow::{Result, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use tokio::time::{sleep, timeout_at};
use trilby_proto::scheduler::v1::Job;
use trilby_testbed::{
    APP_ID, APP_NAMESPACE,
    workload::{App, Entry, Event},
};

use super::steps::import;
use crate::scale::{
    bulk,
    cluster::Cluster,
    figures::Figures,
    report,
    steady::SIDECAR,
    steps::{FIRST_REPLICA, ONE_SHOT_HORIZON},
};

/// The number of jobs that are scheduled concurrently.
const CONCURRENT_CALLS: usize = 256;

/// Restores many due jobs of the sidecar's app. They have their own queue.
pub(super) async fn after_restore(cluster: &Cluster<'_>) -> Result<()> {
    let jobs = cluster.flags.backlog_jobs;
    report::heading(format!("Backlog of {jobs} restored jobs"));
    let now = Timestamp::now();
    // Restored jobs do not fire until the restore has finished.
    let backlog = (0..jobs).map(|index| bulk::backlog_job(index, now));
    import(cluster, backlog).await?;
    drain(cluster).await
}

/// Lets many jobs become due while the sidecar is down. They share a queue with the app's new jobs.
pub(super) async fn after_outage(cluster: &Cluster<'_>) -> Result<()> {
    let jobs = cluster.flags.backlog_jobs;
    report::heading(format!("Backlog of {jobs} jobs after an outage of the app"));
    let testbed = cluster.testbed;
    testbed.terminate(SIDECAR).await?;
    let app = App {
        namespace: APP_NAMESPACE,
        id: APP_ID,
    };
    let channel = &app.connect(FIRST_REPLICA, &testbed.trust_anchors()).await?;
    let indexes = stream::iter(0..jobs).map(Ok);
    let calls = indexes.try_for_each_concurrent(CONCURRENT_CALLS, |index| {
        let job = Job {
            due_time: Some("0s".into()),
            data: Some(bulk::backlog_payload(index)),
            ..Job::default()
        };
        app.schedule(channel, format!("{}{index}", bulk::BACKLOG_PREFIX), job)
    });
    timeout_at(cluster.deadline(), calls).await??;
    testbed.member(SIDECAR)?.restart()?;
    drain(cluster).await
}

/// Waits until the app has received each job of the backlog. If that times out, reports what was
/// observed.
async fn drain(cluster: &Cluster<'_>) -> Result<()> {
    let jobs = cluster.flags.backlog_jobs;
    let start = cluster.history.now();
    let deliveries = || read_since(cluster, start, |entries| names(entries).count());
    let delivered = || {
        read_since(cluster, start, |entries| {
            names(entries).collect::<HashSet<_>>().len()
        })
    };
    let is_drained = async || {
        // Counting is too expensive for the usual polling interval.
        sleep(Duration::from_secs(1)).await;
        let is_complete = deliveries() >= jobs && delivered() == jobs;
        ensure!(is_complete, "the backlog was not delivered");
        Ok(cluster.elapsed(start))
    };
    let duration = cluster.wait(cluster.deadline(), is_drained).await;
    let end = cluster.history.now();
    report::time(
        "time to deliver the backlog",
        duration.as_ref().ok().copied(),
    );
    if duration.is_ok() {
        cluster.settle(cluster.deadline()).await?;
        sleep(ONE_SHOT_HORIZON).await;
    }
    let lost = jobs - delivered();
    report::figure("jobs of the backlog lost", format!("{lost} of {jobs}"));
    let repeats = deliveries() - delivered();
    report::figure("repeated deliveries of the backlog", repeats);
    report_other_jobs(cluster, start, end);
    cluster.report_memory()?;
    cluster.report_memory_of(SIDECAR)?;
    duration?;
    cluster.figures(start).ensure_no_loss()
}

/// Reports what happened to the app's other jobs during a drain from `start` until `end`.
fn report_other_jobs(cluster: &Cluster<'_>, start: Duration, end: Duration) {
    let now = cluster.history.now();
    let new_jobs = read_since(cluster, start, |entries| {
        let is_relevant =
            |(time, event): &&Entry| *time <= end || !matches!(event, Event::Requested { .. });
        Figures::new(entries.iter().filter(is_relevant), start, now)
    });
    report::percentiles(
        "delay of the jobs that the app created meanwhile",
        &new_jobs,
    );
    report::losses(&cluster.figures(start));
    let exits = read_since(cluster, start, |entries| {
        let is_exit = |(_, event): &&Entry| matches!(event, Event::Exited { .. });
        entries.iter().filter(is_exit).count()
    });
    // An exit resets the peak memory.
    report::figure("process exits", exits);
}

fn read_since<T>(cluster: &Cluster<'_>, start: Duration, read: impl FnOnce(&[Entry]) -> T) -> T {
    cluster
        .history
        .read(|entries| read(&entries[entries.partition_point(|(time, _)| *time < start)..]))
}

/// Returns the job's name for each delivery of the backlog.
fn names(entries: &[Entry]) -> impl Iterator<Item = &str> {
    entries.iter().filter_map(|(_, event)| match event {
        Event::Delivered { job, .. } => job.strip_prefix(bulk::BACKLOG_PREFIX),
        _ => None,
    })
}
