//! Writes jobs at a steady rate while their number stays the same, and checks that autovacuum keeps
//! the table and its indexes from growing.

use std::{cell::Cell, convert::Infallible, ops::Range, path::Path, pin::pin, time::Duration};

use anyhow::{Context, Result, bail, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use tokio::time::{Instant, interval, sleep_until};
use tonic::transport::Channel;
use trilby_proto::scheduler::v1::{DeleteJobRequest, Job, scheduler_client::SchedulerClient};
use trilby_test_postgres::Postgres;
use trilby_test_process::trend::{Tolerance, Trend};
use trilby_test_tools::Progress;

use crate::{
    figures::format_value,
    load::jobs::sidecar::{Consumer, due_in, metadata, schedule_request},
    poll, usage,
    workloads::control_plane::{RunningControlPlane, database_options},
};

/// Number of jobs that are due in a day. They are overwritten in turn, like renewed reminders.
const STORED_JOBS: u64 = 50_000;
/// Number of jobs that fire on [`SCHEDULE`].
const REPEATING_JOBS: u64 = 500;
const SCHEDULE: &str = "@every 5s";
/// Time between two bursts of calls.
const BURST_INTERVAL: Duration = Duration::from_millis(100);
/// Number of jobs in a burst that are due at once, like the steps of workflows.
const STEPS_PER_BURST: u64 = 15;
const OVERWRITES_PER_BURST: u64 = 4;
/// Each burst creates a timer, and deletes the timer that was created this many bursts earlier.
const TIMER_LIFETIME: u64 = 300;
const LONG_DELAY: Duration = Duration::from_hours(24);
const CONCURRENT_CALLS: usize = 128;

/// The sizes that must level off, in MiB.
const SIZES: [&str; 3] = ["Table", "Indexes", "Scheduler RSS"];
/// The number of dead rows at which a vacuum starts varies, because autovacuum checks once a
/// minute. Without a vacuum, the table would double between the two medians.
const TOLERANCE: Tolerance = Tolerance {
    relative: 0.15,
    absolute: 1.0,
};
const STATISTICS: &str = "SELECT pg_table_size(relid) / 1048576.0, \
    pg_indexes_size(relid) / 1048576.0, n_live_tup, n_dead_tup, autovacuum_count, \
    n_tup_ins + n_tup_upd + n_tup_del \
    FROM pg_stat_user_tables WHERE relid = 'trilby.jobs'::regclass";

/// The simulated sidecar of an app.
struct App {
    client: SchedulerClient<Channel>,
    deliveries: Cell<u64>,
}

/// Runs the load for this number of minutes, and prints a sample each minute.
pub(super) async fn run(workspace: &Path, minutes: u64) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let database = Postgres::start_with(workspace, database_options())?;
    let control_plane = RunningControlPlane::on(&database, workspace, directory.path(), 1).await?;
    let app = App::connect(control_plane.ports.scheduler).await?;
    Progress.note(&format!("storing {STORED_JOBS} jobs"));
    app.fill().await?;
    let trends = tokio::select! {
        trends = observe(&database, control_plane.scheduler_pid(), &app, minutes) => trends?,
        written = app.write() => match written? {},
        received = app.receive() => match received? {},
    };
    let mut has_grown = false;
    for (name, trend) in SIZES.iter().zip(trends) {
        let (before, after) = trend.medians().context("too few samples")?;
        println!(
            "{name}: median {before:.1} MiB in the second quarter, {after:.1} MiB in the last"
        );
        has_grown |= trend.grows(TOLERANCE);
    }
    ensure!(!has_grown, "a size did not level off");
    Ok(())
}

/// Prints a Markdown table with a row for each minute. Returns the trends of [`SIZES`].
async fn observe(
    database: &Postgres,
    scheduler: u32,
    app: &App,
    minutes: u64,
) -> Result<[Trend; SIZES.len()]> {
    let sizes = SIZES.join(" | ");
    println!("| Minute | {sizes} | Rows | Dead rows | Vacuums | Writes | Deliveries |");
    println!("|{}", "--:|".repeat(SIZES.len() + 6));
    let mut trends = SIZES.map(|_| Trend::default());
    let start = Instant::now();
    for minute in 0..=minutes {
        let elapsed = Duration::from_mins(minute);
        sleep_until(start + elapsed).await;
        let row = database.sql(STATISTICS)?;
        let [table, indexes, counts @ ..] = &row.split('|').collect::<Vec<_>>()[..] else {
            bail!("failed to parse the table's statistics: {row}");
        };
        let resident = f64::from(u32::try_from(usage::memory(scheduler)?.resident)?) / 1024.0;
        let sizes = [table.parse()?, indexes.parse()?, resident];
        for (trend, size) in trends.iter_mut().zip(sizes) {
            trend.add(elapsed, size);
        }
        let sizes = sizes.map(format_value).join(" | ");
        let counts = counts.join(" | ");
        let deliveries = app.deliveries.get();
        println!("| {minute} | {sizes} | {counts} | {deliveries} |");
    }
    Ok(trends)
}

/// Returns a job name that is scattered over the primary key, as the UUIDs of workflows are.
fn name(kind: &str, number: u64) -> String {
    format!("{:016x}-{kind}", number.wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

/// Returns the numbers of the `count` jobs in a burst.
fn numbers(burst: u64, count: u64) -> Range<u64> {
    burst * count..(burst + 1) * count
}

fn stored_job(number: u64) -> (String, Job) {
    (name("stored", number % STORED_JOBS), due_in(LONG_DELAY))
}

// === impl App ===

impl App {
    async fn connect(port: u16) -> Result<Self> {
        let endpoint = trilby_net::http2::endpoint(format!("http://127.0.0.1:{port}"))?;
        let channel = endpoint.timeout(poll::DEADLINE).connect().await?;
        Ok(Self {
            client: SchedulerClient::new(channel),
            deliveries: Cell::new(0),
        })
    }

    /// Creates the jobs that exist during the whole run.
    async fn fill(&self) -> Result<()> {
        let repeating = (0..REPEATING_JOBS).map(|number| {
            let job = Job {
                schedule: Some(SCHEDULE.into()),
                ..Job::default()
            };
            (name("repeating", number), job)
        });
        let stored = (0..STORED_JOBS).map(stored_job);
        self.schedule(stored.chain(repeating)).await
    }

    /// Sends bursts of calls until one of the calls fails.
    async fn write(&self) -> Result<Infallible> {
        let mut bursts = interval(BURST_INTERVAL);
        let mut burst = 0;
        loop {
            bursts.tick().await;
            let step = |number| (name("step", number), due_in(Duration::ZERO));
            let steps = numbers(burst, STEPS_PER_BURST).map(step);
            let overwrites = numbers(burst, OVERWRITES_PER_BURST).map(stored_job);
            let timer = (name("timer", burst + TIMER_LIFETIME), due_in(LONG_DELAY));
            tokio::try_join!(
                self.schedule(steps.chain(overwrites).chain([timer])),
                self.delete(name("timer", burst)),
            )?;
            burst += 1;
        }
    }

    /// Acknowledges deliveries until the stream fails.
    async fn receive(&self) -> Result<Infallible> {
        let mut jobs = pin!(Consumer::new(self.client.clone()).await?.jobs());
        while jobs.try_next().await?.is_some() {
            self.deliveries.update(|count| count + 1);
        }
        bail!("the job stream was closed")
    }

    async fn schedule(&self, jobs: impl Iterator<Item = (String, Job)>) -> Result<()> {
        let call = async |(name, job)| {
            let request = schedule_request(name, job);
            self.client.clone().schedule_job(request).await.map(drop)
        };
        let calls = stream::iter(jobs).map(Ok);
        let scheduled = calls.try_for_each_concurrent(CONCURRENT_CALLS, call);
        scheduled.await.context("failed to schedule a job")
    }

    async fn delete(&self, name: String) -> Result<()> {
        let metadata = Some(metadata());
        let request = DeleteJobRequest { name, metadata };
        let deleted = self.client.clone().delete_job(request).await;
        deleted.map(drop).context("failed to delete a job")
    }
}
