//! The faults that a database administrator causes by leaving a transaction open.

use std::{path::Path, time::Duration};

use anyhow::{Context, Result};
use futures::future::select_all;
use jiff::Timestamp;
use tokio::{
    join,
    time::{Instant, sleep, timeout},
};
use trilby_proto::scheduler::v1::Job;
use trilby_testbed::{
    DEADLINE, Databases, JOB_PREFIX, Node, Testbed,
    schedulers::leader,
    workload::{App, Event, History, JobStream},
};

/// The app that leaves the dead rows. Its names are short, because each row contains them.
const BUSY_APP: App = App {
    namespace: "b",
    id: "b",
};
/// The dead rows alternate between this many queues, so that a scan of one queue reads a different
/// page of the table for each row.
const QUEUES: u32 = 100;
/// With two million dead rows, a scan of the queues takes longer than the leader's lease lasts.
const BATCHES: u32 = 200;
const BATCH_ROWS: u32 = 10_000;
const RECONNECT_PAUSE: Duration = Duration::from_secs(1);

/// Returns the columns that a dead row needs but whose values do not matter, one in each line.
const SELECT_OTHER_COLUMNS: &str = "
    SELECT attname FROM pg_attribute
    WHERE attrelid = 'trilby.jobs'::regclass AND attnum > 0 AND attnotnull AND NOT atthasdef
        AND attname NOT IN ('name', 'queue', 'due', 'revision')";

/// Deletes a job, and rolls the deletion back after `duration`.
pub(super) async fn lock_row(job: &str, duration: Duration, databases: &Databases) -> Result<()> {
    let delete = format!("DELETE FROM trilby.jobs WHERE name = '{JOB_PREFIX}{job}' RETURNING 1");
    let transaction = databases.begin("READ COMMITTED", &delete).await?;
    sleep(duration).await;
    transaction.roll_back().await
}

/// Holds a snapshot while a busy app leaves dead rows. That app then opens its first stream, which
/// makes the scheduler search its queues. The snapshot is released `duration` later.
///
/// The busy app has one job behind the dead rows. It may be late, but it must be delivered.
pub(super) async fn hold_snapshot(
    duration: Duration,
    testbed: &Testbed,
    databases: &Databases,
    history: &History,
) -> Result<()> {
    let transaction = databases.begin("REPEATABLE READ", "SELECT 1").await?;
    leave_dead_rows(databases).await?;
    let anchors = testbed.trust_anchors();
    let channel = BUSY_APP.connect(leader(testbed).await?, &anchors).await?;
    let job = Job {
        due_time: Some("0s".into()),
        ..Job::default()
    };
    BUSY_APP.schedule(&channel, "behind".into(), job).await?;
    // A replica that loses the lease keeps its streams open, so the app connects to all replicas.
    let streams = testbed.schedulers().iter();
    let streams = streams.map(|&replica| Box::pin(receive_job(replica, &anchors)));
    let delivery = timeout(duration + DEADLINE, async { select_all(streams).await.0 });
    let release = async {
        sleep(duration).await;
        transaction.roll_back().await
    };
    let (stream, released) = join!(delivery, release);
    released?;
    if stream.is_err() {
        let reason = "the job behind the dead rows was not delivered".into();
        history.announce(Event::NotRecovered { reason });
    }
    // Otherwise, autovacuum would overlap with the next fault.
    databases.run("VACUUM trilby.jobs").await.map(drop)
}

/// Returns a stream of [`BUSY_APP`] when it has delivered a job. Reconnects after each error.
async fn receive_job(replica: Node, anchors: &Path) -> JobStream {
    loop {
        if let Ok(channel) = BUSY_APP.connect(replica, anchors).await
            && let Ok(stream) = BUSY_APP.receive_one(channel).await
        {
            return stream;
        }
        sleep(RECONNECT_PAUSE).await;
    }
}

/// Inserts and deletes rows in the queues of [`BUSY_APP`]. The scheduler never sees them alive.
async fn leave_dead_rows(databases: &Databases) -> Result<()> {
    let others = databases.query(SELECT_OTHER_COLUMNS).await?;
    let others: Vec<_> = others.lines().collect();
    let columns = others.join(", ");
    let zeros = vec!["'0'"; others.len()].join(", ");
    let consumer = format!("app||{}||{}||", BUSY_APP.namespace, BUSY_APP.id);
    let due = Timestamp::now().as_microsecond();
    for batch in 0..BATCHES {
        let first = batch * BATCH_ROWS;
        let last = first + BATCH_ROWS - 1;
        let start = Instant::now();
        let churn = format!(
            "INSERT INTO trilby.jobs (name, queue, due, revision, {columns})
            SELECT int8send(n), convert_to('{consumer}/0/' || n % {QUEUES} || '/0', 'UTF8'),
                {due}, n, {zeros}
            FROM generate_series({first}, {last}) n;
            SET LOCAL enable_seqscan = off;
            DELETE FROM trilby.jobs WHERE name BETWEEN int8send({first}) AND int8send({last})"
        );
        let written = databases.query(&churn).await;
        written.context("failed to write the dead rows")?;
        // Without a pause, the test would measure the competition for the host's CPUs.
        sleep(start.elapsed() / 2).await;
    }
    Ok(())
}
