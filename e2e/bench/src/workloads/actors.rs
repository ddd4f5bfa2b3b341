//! Measures actor calls through one daprd while a second actor host joins and leaves.

use std::{cell::Cell, time::Duration};

use anyhow::Result;
use futures::future::join_all;
use tokio::time::{Instant, sleep};

use super::{CLIENTS, deployment::Deployment, sidecar::Sidecar};
use crate::{figures::Figure, load::callers::quantile};

const ACTORS: usize = 100;
/// How many times the second actor host joins and leaves.
const CYCLES: usize = 3;
/// Time to wait after each join and each leave.
const CHURN_INTERVAL: Duration = Duration::from_millis(500);
/// Pause between the calls of one client. Without the pause, the host would be saturated, and the
/// latency would mostly be time spent waiting for a CPU.
const PAUSE: Duration = Duration::from_millis(10);

pub(super) async fn run(deployment: &Deployment) -> Result<Vec<Figure>> {
    let is_done = Cell::new(false);
    let churn = async {
        let result = join_and_leave(deployment).await;
        is_done.set(true);
        result
    };
    let clients = (0..CLIENTS).map(|client| call(&deployment.sidecar, client, &is_done));
    let (churned, calls) = tokio::join!(churn, join_all(clients));
    churned?;
    let calls = calls.concat();
    let failed = calls.iter().filter(|(_, is_ok)| !is_ok).count();
    let mut latencies: Vec<_> = calls.into_iter().map(|(latency, _)| latency).collect();
    latencies.sort_unstable();
    let name = |statistic| format!("actor calls while hosts join and leave, {statistic}");
    Ok(vec![
        Figure::millis(name("p99"), quantile(&latencies, 99)),
        Figure::millis(name("slowest"), quantile(&latencies, 100)),
        Figure::new(name("failed"), "", f64::from(u32::try_from(failed)?)),
    ])
}

async fn join_and_leave(deployment: &Deployment) -> Result<()> {
    for _ in 0..CYCLES {
        let host = deployment.add_host().await?;
        sleep(CHURN_INTERVAL).await;
        host.stop().await?;
        sleep(CHURN_INTERVAL).await;
    }
    Ok(())
}

/// Calls actors until `is_done` is set. Returns the latency of each call, and whether the call
/// succeeded.
async fn call(sidecar: &Sidecar, client: usize, is_done: &Cell<bool>) -> Vec<(Duration, bool)> {
    let mut calls = Vec::new();
    while !is_done.get() {
        let actor = (client + calls.len() * CLIENTS) % ACTORS;
        let path = format!("actors/counter/a{actor}/method/increment");
        let start = Instant::now();
        let is_ok = sidecar.post(&path, "").await.is_ok();
        calls.push((start.elapsed(), is_ok));
        sleep(PAUSE).await;
    }
    calls
}
