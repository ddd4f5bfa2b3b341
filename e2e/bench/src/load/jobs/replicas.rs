//! Three replicas: how fast they deliver, and for how long no job is accepted when one dies.

use std::time::Duration;

use anyhow::Result;
use futures::future::try_join_all;
use tokio::time::{Instant, sleep};

use super::{accept, due, launch};
use crate::{dialer::Dialer, figures::Figure, running::Launch, service::Maker, stage::Stage};

const REPLICAS: usize = 3;
const DUE: usize = 10_000;
const SIDECARS: usize = 10;
/// After a death: until the lease of the original's replica has expired, and the others have agreed anew.
const OBSERVED: Duration = Duration::from_secs(26);
const BETWEEN_JOBS: Duration = Duration::from_millis(50);

pub(super) async fn run(stage: &Stage, maker: Maker, dialer: &Dialer) -> Result<Vec<Figure>> {
    let (launches, dialers) = cluster(stage, maker, dialer)?;
    let mut running = launches
        .iter()
        .map(Launch::start)
        .collect::<Result<Vec<_>>>()?;
    try_join_all(dialers.iter().map(accept)).await?;
    let replicas = running
        .iter()
        .zip(&dialers)
        .map(|(it, dialer)| (it.pid(), dialer.clone()));
    let mut figures = due(&replicas.collect::<Vec<_>>(), DUE, SIDECARS).await?;
    // Each in turn, so that one of them is etcd's leader.
    let mut longest = Duration::ZERO;
    for (index, launch) in launches.iter().enumerate() {
        drop(running.remove(0));
        longest = longest.max(longest_wait(&dialers[(index + 1) % REPLICAS]).await?);
        running.push(launch.start()?);
        accept(&dialers[index]).await?;
    }
    let what = "kill -9 of one of 3 replicas, longest wait at another";
    figures.push(Figure::millis(what, longest));
    Ok(figures)
}

/// Their etcds speak without TLS: certificates name no address of loopback.
fn cluster(stage: &Stage, maker: Maker, dialer: &Dialer) -> Result<(Vec<Launch>, Vec<Dialer>)> {
    let ids = (0..REPLICAS).map(|index| format!("dapr-scheduler-server-{index}"));
    let all = ids
        .map(|id| Ok((launch(stage, maker, &id)?, id)))
        .collect::<Result<Vec<_>>>()?;
    let peers = all
        .iter()
        .map(|((_, site), id)| format!("{id}=http://127.0.0.1:{}", site.second));
    let peers = format!(
        "--etcd-initial-cluster={}",
        peers.collect::<Vec<_>>().join(",")
    );
    let all = all.into_iter().map(|((mut launch, site), id)| {
        launch
            .arguments
            .retain(|it| !it.starts_with("--etcd-initial-cluster"));
        launch
            .arguments
            .extend([format!("--id={id}"), peers.clone()]);
        (launch, dialer.at(site.port))
    });
    Ok(all.unzip())
}

async fn longest_wait(dialer: &Dialer) -> Result<Duration> {
    let (end, mut longest) = (Instant::now() + OBSERVED, Duration::ZERO);
    while Instant::now() < end {
        let begun = Instant::now();
        accept(dialer).await?;
        longest = longest.max(begun.elapsed());
        sleep(BETWEEN_JOBS).await;
    }
    Ok(longest)
}
