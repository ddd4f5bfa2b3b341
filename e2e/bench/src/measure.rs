//! Measures Trilby's and Dapr's implementations of one service: at startup, when idle, and under
//! load.

use std::{fs, time::Duration};

use anyhow::{Context, Result};
use tokio::time::sleep;
use trilby_test_tools::Progress;

use crate::{
    figures::{Figure, Row, median},
    flags::Flags,
    launch::{interrupt, stop},
    load::{self, jobs},
    service::{Implementation, Service},
    stage::Stage,
    usage,
};

/// Delay between a service becoming healthy and the measurement of its idle resource usage. The
/// service finishes its startup work in this time.
const SETTLE_TIME: Duration = Duration::from_secs(2);
/// How many times the scheduler's calls are measured. Both implementations spend most of their time
/// in etcd, so a single run cannot tell them apart.
const SCHEDULER_ROUNDS: usize = 3;

/// Runs all measurements of a service and returns the report rows.
pub(crate) async fn service(stage: &Stage, service: Service, flags: &Flags) -> Result<Vec<Row>> {
    let progress = |step: &str| Progress.note(&format!("{}: {step}", service.name()));
    progress("measuring startup time");
    let starts = starts(stage, service, flags.starts).await?;
    let mut figures =
        starts.map(|start| vec![Figure::millis("time from start until ready", start)]);
    for (implementation, figures) in Implementation::BOTH.into_iter().zip(&mut figures) {
        progress(&format!(
            "measuring {} when idle and under load",
            implementation.name()
        ));
        figures.push(size(stage, service, implementation)?);
        figures.extend(run(stage, service, implementation, flags).await?);
    }
    let mut rounds = figures.map(|first| vec![first]);
    if service == Service::Scheduler && !flags.quick {
        for round in 1..SCHEDULER_ROUNDS {
            progress("repeating the calls");
            for (implementation, rounds) in Implementation::BOTH.into_iter().zip(&mut rounds) {
                rounds.push(jobs::repeat_calls(stage, implementation, round, flags.load()).await?);
            }
        }
    }
    let [trilby, dapr] = rounds.map(|rounds| Figure::medians(&rounds));
    Row::pair(service.name(), trilby, &dapr)
}

/// Returns the median startup times of Trilby's and Dapr's service. The two services are started
/// alternately, so that a busy period on the host affects both.
async fn starts(stage: &Stage, service: Service, count: u8) -> Result<[Duration; 2]> {
    let mut times = [vec![], vec![]];
    for _ in 0..count {
        for (implementation, times) in Implementation::BOTH.into_iter().zip(&mut times) {
            let (launch, site) = stage.launch(service, implementation)?;
            let (mut running, elapsed) = if service == Service::Scheduler {
                // Dapr's scheduler reports that it is healthy before it serves.
                jobs::start_accepting(stage, &launch, &site).await?
            } else {
                launch.start_healthy(site.healthz).await?
            };
            times.push(elapsed);
            if implementation == Implementation::Trilby {
                interrupt(running).await?;
            } else {
                // Dapr's services can exit with status 1 if the signal arrives during their start.
                stop(&mut running).await?;
            }
        }
    }
    Ok(times.map(median))
}

fn size(stage: &Stage, service: Service, implementation: Implementation) -> Result<Figure> {
    let mut size = 0;
    for file in stage.programs(service, implementation) {
        let metadata = fs::metadata(&file)
            .with_context(|| format!("failed to read the size of {}", file.display()))?;
        size += metadata.len();
    }
    Ok(Figure::bytes("binary size", size))
}

/// Starts the service once, and measures it when idle and then under load.
async fn run(
    stage: &Stage,
    service: Service,
    implementation: Implementation,
    flags: &Flags,
) -> Result<Vec<Figure>> {
    let (launch, site) = stage.launch(service, implementation)?;
    let (running, _) = launch.start_healthy(site.healthz).await?;
    let mut figures = measure_idle(running.pid(), flags.idle_time()).await?;
    let load = load::run(service, implementation, &running, stage, &site, flags).await?;
    if !load.is_empty() {
        figures.extend(load);
        figures.extend(Figure::memory("after load", usage::memory(running.pid())?));
    }
    interrupt(running).await?;
    Ok(figures)
}

async fn measure_idle(pid: u32, time: Duration) -> Result<Vec<Figure>> {
    sleep(SETTLE_TIME).await;
    let before = usage::cpu(pid)?;
    sleep(time).await;
    let used = usage::cpu(pid)?.saturating_sub(before);
    let mut figures = Vec::from(Figure::memory("when idle", usage::memory(pid)?));
    let percent = 100.0 * used.as_secs_f64() / time.as_secs_f64();
    figures.push(Figure::new("CPU when idle", "% core", percent));
    Ok(figures)
}
