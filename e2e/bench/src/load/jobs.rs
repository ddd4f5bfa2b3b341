//! Load tests of the scheduler: sidecars schedule, list and receive jobs. The scheduler's resource
//! usage includes its etcd.

mod replicas;
mod sidecar;

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures::{StreamExt, TryStreamExt, future::try_join_all, stream::select_all};
use tokio::time::{Instant, sleep_until, timeout};
use trilby_test_process::Process;

use self::sidecar::{APP, Consumer, Lister, Sidecar};
use super::callers::{Outcome, drive};
use crate::{
    dialer::Dialer,
    figures::Figure,
    flags::Flags,
    launch::Launch,
    poll,
    service::{Implementation, Service, Site},
    stage::Stage,
    usage,
};

/// The number of sidecars that schedule jobs concurrently. The test runs once for each number.
const CALLERS: [usize; 3] = [1, 16, 128];
/// Number of sidecars that concurrently list all jobs of their app.
const LISTERS: usize = 4;
/// Number of jobs in each list response.
const LISTED_JOBS: usize = 1_000;
/// Number of jobs that become due at the same time.
const DUE_JOBS: usize = 20_000;
/// Number of sidecars that receive the due jobs.
const CONSUMERS: usize = 100;
/// Time until the jobs become due. All jobs must be scheduled before this time has passed.
const LEAD_TIME: Duration = Duration::from_secs(40);
/// Number of jobs that are stored for the memory measurement.
const STORED_JOBS: usize = 100_000;
/// The delay until a job is due. This delay is used for jobs that must not fire during the
/// benchmark.
const LONG_DELAY: Duration = Duration::from_hours(24);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Measures the running scheduler under load. Unless `--quick` is set, also starts more schedulers
/// for three further tests: restart time, memory usage with many jobs, and a cluster of three
/// replicas.
pub(super) async fn run(
    running: &Process,
    stage: &Stage,
    implementation: Implementation,
    site: &Site,
    flags: &Flags,
) -> Result<Vec<Figure>> {
    let pid = running.pid();
    let dialer = dialer(stage, site).await?;
    let mut figures = measure_calls(pid, &dialer, flags.load()).await?;
    if flags.quick {
        return Ok(figures);
    }
    figures.extend(measure_delivery(&[(pid, dialer.clone())], DUE_JOBS, CONSUMERS).await?);
    figures.extend(measure_restart(stage, implementation).await?);
    figures.extend(measure_memory(stage, implementation, &dialer).await?);
    figures.extend(replicas::run(stage, implementation, &dialer).await?);
    Ok(figures)
}

/// Measures the calls of [`run`] once more, on a new scheduler. Each `round` has its own data.
pub(crate) async fn repeat_calls(
    stage: &Stage,
    implementation: Implementation,
    round: usize,
    time: Duration,
) -> Result<Vec<Figure>> {
    let (launch, site) = launch(stage, implementation, &format!("round-{round}"))?;
    let (running, _) = start_accepting(stage, &launch, &site).await?;
    measure_calls(running.pid(), &dialer(stage, &site).await?, time).await
}

/// Starts a scheduler, and returns it with the time that it took to accept a job.
pub(crate) async fn start_accepting(
    stage: &Stage,
    launch: &Launch,
    site: &Site,
) -> Result<(Process, Duration)> {
    let dialer = dialer(stage, site).await?;
    let started_at = Instant::now();
    let running = launch.start()?;
    wait_until_accepting(&dialer).await?;
    Ok((running, started_at.elapsed()))
}

async fn dialer(stage: &Stage, site: &Site) -> Result<Dialer> {
    Dialer::for_app(stage, APP, "dapr-scheduler", site.port).await
}

async fn measure_calls(pid: u32, dialer: &Dialer, time: Duration) -> Result<Vec<Figure>> {
    // This wait stores one job.
    wait_until_accepting(dialer).await?;
    schedule(dialer, LISTED_JOBS - 1, || LONG_DELAY).await?;
    let listers = try_join_all((0..LISTERS).map(|_| Lister::connect(dialer))).await?;
    let mut figures = drive("lists of 1,000 jobs", pid, listers, time).await?;
    for count in CALLERS {
        let sidecars =
            (0..count).map(|number| Sidecar::connect(dialer, format!("{count}-{number}")));
        let sidecars = try_join_all(sidecars).await?;
        figures.extend(drive("jobs scheduled", pid, sidecars, time).await?);
    }
    Ok(figures)
}

/// Schedules `count` jobs. For each job, `delay` returns the time until the job is due.
async fn schedule(dialer: &Dialer, count: usize, delay: impl Fn() -> Duration) -> Result<()> {
    let callers = CALLERS[2];
    let writers = (0..callers).map(async |caller| {
        let mut sidecar = Sidecar::connect(dialer, format!("all-{caller}")).await?;
        for _ in (caller..count).step_by(callers) {
            sidecar.schedule(delay()).await?;
        }
        anyhow::Ok(())
    });
    try_join_all(writers).await.map(drop)
}

/// Schedules `count` jobs for the same due time and measures how late each job is delivered. Each
/// sidecar has one stream to each scheduler replica.
async fn measure_delivery(
    replicas: &[(u32, Dialer)],
    count: usize,
    sidecars: usize,
) -> Result<Vec<Figure>> {
    let streams = (0..sidecars).flat_map(|_| replicas);
    let consumers = try_join_all(streams.map(|(_, dialer)| Consumer::connect(dialer))).await?;
    let cpu = || {
        replicas
            .iter()
            .map(|(pid, _)| usage::cpu(*pid))
            .sum::<Result<Duration>>()
    };
    let due_at = Instant::now() + LEAD_TIME;
    let remaining = || due_at.saturating_duration_since(Instant::now());
    let scheduled = async {
        schedule(&replicas[0].1, count, remaining).await?;
        ensure!(
            !remaining().is_zero(),
            "scheduling {count} jobs took longer than {LEAD_TIME:?}"
        );
        sleep_until(due_at).await;
        cpu()
    };
    let jobs = consumers
        .into_iter()
        .map(|consumer| consumer.jobs().boxed());
    let deliveries = select_all(jobs)
        .take(count)
        .map_ok(|()| due_at.elapsed())
        .try_collect::<Vec<_>>();
    let result = async { tokio::try_join!(scheduled, deliveries) };
    let result = timeout(LEAD_TIME + poll::DEADLINE, result).await;
    let (before, latencies) = result.context("timed out waiting for the due jobs")??;
    let outcome = Outcome {
        elapsed: due_at.elapsed(),
        cpu: cpu()?.saturating_sub(before),
        latencies,
    };
    outcome.figures(&format!(
        "{count} jobs due together, {sidecars} sidecars, {} replicas",
        replicas.len()
    ))
}

/// Measures how long a scheduler takes to start and accept a job. The measurement is taken twice:
/// for the first start, and for a restart after SIGKILL.
async fn measure_restart(stage: &Stage, implementation: Implementation) -> Result<[Figure; 2]> {
    let mut starts = Vec::new();
    for scenario in ["start", "start after kill -9"] {
        let (launch, site) = launch(stage, implementation, "killed")?;
        let (_running, elapsed) = start_accepting(stage, &launch, &site).await?;
        let measure = format!("{scenario}, until a job is accepted");
        starts.push(Figure::millis(measure, elapsed));
    }
    starts
        .try_into()
        .ok()
        .context("expected exactly two starts")
}

/// Measures the memory usage of a new scheduler after it has stored 100,000 jobs.
async fn measure_memory(
    stage: &Stage,
    implementation: Implementation,
    dialer: &Dialer,
) -> Result<[Figure; 2]> {
    let (launch, site) = launch(stage, implementation, "filled")?;
    let running = launch.start()?;
    let dialer = dialer.at(site.port);
    wait_until_accepting(&dialer).await?;
    schedule(&dialer, STORED_JOBS, || LONG_DELAY).await?;
    let memory = usage::memory(running.pid())?;
    Ok(Figure::memory("with 100,000 jobs", memory))
}

/// Prepares a scheduler whose data directory is derived from `name`. A later start with the same
/// name reuses the data.
fn launch(stage: &Stage, implementation: Implementation, name: &str) -> Result<(Launch, Site)> {
    let site = Site::new(&stage.folder(&format!("{name}-{}", implementation.name()))?)?;
    let program = stage.binary(Service::Scheduler, implementation);
    let launch = Service::Scheduler.launch(program, &site, Some(stage.dependencies()));
    Ok((launch, site))
}

/// Waits until the scheduler accepts a job.
async fn wait_until_accepting(dialer: &Dialer) -> Result<()> {
    let accepted = async || {
        let Ok(mut sidecar) = Sidecar::connect(dialer, "first".into()).await else {
            return Ok(false);
        };
        Ok(sidecar.schedule(LONG_DELAY).await.is_ok())
    };
    poll::until("the scheduler accepts a job", POLL_INTERVAL, accepted).await
}
