//! Jobs, as sidecars schedule, list and take them. What etcd uses counts as the scheduler's.

mod replicas;
mod sidecar;

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures::{StreamExt, TryStreamExt, future::try_join_all, stream::select_all};
use tokio::time::{Instant, sleep_until, timeout};

use self::sidecar::{APP, Consumer, Lister, Sidecar};
use super::callers::{Outcome, drive};
use crate::{
    dialer::Dialer,
    figures::Figure,
    flags::Flags,
    poll,
    running::{Launch, Running},
    service::{Maker, Service, Site},
    stage::Stage,
    usage,
};

/// Sidecars that schedule at once.
const CALLERS: [usize; 3] = [1, 16, 128];
/// Those that list all jobs of their app, and how many it has.
const LISTERS: usize = 4;
const LISTED: usize = 1_000;
/// Jobs that are due at one moment, and the sidecars that take them.
const DUE: usize = 20_000;
const CONSUMERS: usize = 100;
/// Until that moment: longer than scheduling them takes.
const LEAD: Duration = Duration::from_secs(40);
/// Jobs that are only kept, and when they are due.
const STORED: usize = 100_000;
const LATER: Duration = Duration::from_hours(24);
const TICK: Duration = Duration::from_millis(5);

/// The figures of a scheduler under load, and of others that are killed and filled.
pub(super) async fn run(
    running: &Running,
    stage: &Stage,
    maker: Maker,
    site: &Site,
    flags: &Flags,
) -> Result<Vec<Figure>> {
    let (pid, time) = (running.pid(), flags.load());
    let dialer = Dialer::of_app(stage, APP, "dapr-scheduler", site.port).await?;
    schedule(&dialer, LISTED, || LATER).await?;
    let listers = try_join_all((0..LISTERS).map(|_| Lister::connect(&dialer))).await?;
    let mut figures = drive("lists of 1,000 jobs", pid, listers, time).await?;
    for count in CALLERS {
        let sidecars =
            (0..count).map(|number| Sidecar::connect(&dialer, format!("{count}-{number}")));
        let sidecars = try_join_all(sidecars).await?;
        figures.extend(drive("jobs scheduled", pid, sidecars, time).await?);
    }
    if flags.quick {
        return Ok(figures);
    }
    figures.extend(due(&[(pid, dialer.clone())], DUE, CONSUMERS).await?);
    figures.extend(killed(stage, maker, &dialer).await?);
    figures.extend(filled(stage, maker, &dialer).await?);
    figures.extend(replicas::run(stage, maker, &dialer).await?);
    Ok(figures)
}

/// Schedules so many jobs, each due after `delay`.
async fn schedule(dialer: &Dialer, count: usize, delay: impl Fn() -> Duration) -> Result<()> {
    let callers = CALLERS[2];
    let all = (0..callers).map(async |caller| {
        let mut sidecar = Sidecar::connect(dialer, format!("all-{caller}")).await?;
        for _ in (caller..count).step_by(callers) {
            sidecar.schedule(delay()).await?;
        }
        anyhow::Ok(())
    });
    try_join_all(all).await.map(drop)
}

/// Jobs that are due at the same moment: how late each comes. Each sidecar has a stream to each replica.
async fn due(replicas: &[(u32, Dialer)], count: usize, sidecars: usize) -> Result<Vec<Figure>> {
    let streams = (0..sidecars).flat_map(|_| replicas);
    let consumers = try_join_all(streams.map(|(_, dialer)| Consumer::connect(dialer))).await?;
    let cpu = || {
        replicas
            .iter()
            .map(|it| usage::cpu(it.0))
            .sum::<Result<Duration>>()
    };
    let moment = Instant::now() + LEAD;
    let left = || moment.saturating_duration_since(Instant::now());
    let scheduled = async {
        schedule(&replicas[0].1, count, left).await?;
        ensure!(
            !left().is_zero(),
            "scheduling {count} jobs took longer than {LEAD:?}"
        );
        sleep_until(moment).await;
        cpu()
    };
    let jobs = consumers
        .into_iter()
        .map(|consumer| consumer.jobs().boxed());
    let taken = select_all(jobs)
        .take(count)
        .map_ok(|()| moment.elapsed())
        .try_collect::<Vec<_>>();
    let all = async { tokio::try_join!(scheduled, taken) };
    let all = timeout(LEAD + poll::DEADLINE, all).await;
    let (before, latencies) = all.context("jobs that were due did not all come")??;
    let outcome = Outcome {
        taken: moment.elapsed(),
        cpu: cpu()?.saturating_sub(before),
        latencies,
    };
    outcome.figures(&format!(
        "{count} jobs due at once, {sidecars} sidecars, {} replicas",
        replicas.len()
    ))
}

/// From a start until a job is accepted, and the same after `kill -9`.
async fn killed(stage: &Stage, maker: Maker, dialer: &Dialer) -> Result<[Figure; 2]> {
    let mut starts = Vec::new();
    for what in ["start", "start after kill -9"] {
        let (launch, site) = launch(stage, maker, "killed")?;
        let begun = Instant::now();
        let running = launch.start()?;
        accept(&dialer.at(site.port)).await?;
        starts.push(Figure::millis(
            format!("{what}, until a job is accepted"),
            begun.elapsed(),
        ));
        drop(running);
    }
    starts.try_into().ok().context("two starts")
}

/// What a hundred thousand jobs need.
async fn filled(stage: &Stage, maker: Maker, dialer: &Dialer) -> Result<[Figure; 2]> {
    let (launch, site) = launch(stage, maker, "filled")?;
    let running = launch.start()?;
    let dialer = dialer.at(site.port);
    accept(&dialer).await?;
    schedule(&dialer, STORED, || LATER).await?;
    let memory = usage::memory(running.pid())?;
    Ok(Figure::memory("with 100,000 jobs", memory))
}

/// A scheduler with data of its own, which its next start finds.
fn launch(stage: &Stage, maker: Maker, name: &str) -> Result<(Launch, Site)> {
    let site = Site::new(&stage.folder(&format!("{name}-{}", maker.name()))?)?;
    let program = stage.binary(Service::Scheduler, maker);
    Ok((Service::Scheduler.launch(program, &site, Some(stage)), site))
}

async fn accept(dialer: &Dialer) -> Result<()> {
    let accepted = async || {
        let Ok(mut sidecar) = Sidecar::connect(dialer, "first".into()).await else {
            return Ok(false);
        };
        Ok(sidecar.schedule(LATER).await.is_ok())
    };
    poll::until("the scheduler accepts a job", TICK, accepted).await
}
