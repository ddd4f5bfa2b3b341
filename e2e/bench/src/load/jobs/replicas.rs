//! Measures three scheduler replicas: their delivery rate, and the outage after one replica is
//! killed.

use std::time::Duration;

use anyhow::Result;
use futures::future::try_join_all;
use tokio::time::{Instant, sleep};
use trilby_test_process::CommandLine;

use super::{launch, measure_delivery, wait_until_accepting};
use crate::{
    dialer::Dialer, figures::Figure, launch::Launch, service::Implementation, stage::Stage,
};

const REPLICAS: usize = 3;
const DUE_JOBS: usize = 10_000;
const SIDECARS: usize = 10;
/// How long to keep measuring after a replica is killed. Within this time, the lease of a killed
/// Dapr replica expires, and the remaining replicas agree on the new membership.
const OBSERVATION_TIME: Duration = Duration::from_secs(26);
const JOB_INTERVAL: Duration = Duration::from_millis(50);

pub(super) async fn run(
    stage: &Stage,
    implementation: Implementation,
    dialer: &Dialer,
) -> Result<Vec<Figure>> {
    let (launches, dialers) = cluster(stage, implementation, dialer)?;
    let mut running = launches
        .iter()
        .map(Launch::start)
        .collect::<Result<Vec<_>>>()?;
    try_join_all(dialers.iter().map(wait_until_accepting)).await?;
    let replicas = running
        .iter()
        .zip(&dialers)
        .map(|(process, dialer)| (process.pid(), dialer.clone()));
    let mut figures = measure_delivery(&replicas.collect::<Vec<_>>(), DUE_JOBS, SIDECARS).await?;
    // Kill each replica in turn, so that one of the kills hits the etcd leader.
    let mut longest = Duration::ZERO;
    for (index, launch) in launches.iter().enumerate() {
        drop(running.remove(0));
        longest = longest.max(longest_wait(&dialers[(index + 1) % REPLICAS]).await?);
        running.push(launch.start()?);
        wait_until_accepting(&dialers[index]).await?;
    }
    let measure = "kill -9 of one of 3 replicas, longest outage on another replica";
    figures.push(Figure::millis(measure, longest));
    Ok(figures)
}

/// Prepares three scheduler replicas. Their etcd members communicate without TLS, because the
/// certificates are not valid for a loopback address.
fn cluster(
    stage: &Stage,
    implementation: Implementation,
    dialer: &Dialer,
) -> Result<(Vec<Launch>, Vec<Dialer>)> {
    let ids = (0..REPLICAS).map(|index| format!("dapr-scheduler-server-{index}"));
    let replicas = ids
        .map(|id| Ok((launch(stage, implementation, &id)?, id)))
        .collect::<Result<Vec<_>>>()?;
    let peers = replicas
        .iter()
        .map(|((_, site), id)| (id, format!("http://127.0.0.1:{}", site.secondary)));
    let peers = CommandLine::default().etcd_peers(peers);
    let replicas = replicas.into_iter().map(|((mut launch, site), id)| {
        launch
            .arguments
            .retain(|argument| !argument.starts_with("--etcd-initial-cluster"));
        launch.arguments.extend(peers.clone().id(&id));
        (launch, dialer.at(site.port))
    });
    Ok(replicas.unzip())
}

async fn longest_wait(dialer: &Dialer) -> Result<Duration> {
    let end = Instant::now() + OBSERVATION_TIME;
    let mut longest = Duration::ZERO;
    while Instant::now() < end {
        let started_at = Instant::now();
        wait_until_accepting(dialer).await?;
        longest = longest.max(started_at.elapsed());
        sleep(JOB_INTERVAL).await;
    }
    Ok(longest)
}
