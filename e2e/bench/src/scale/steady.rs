//! The load of the scale benchmark: one-second jobs, and a constant rate of new one-shot jobs.

use std::time::Duration;

use anyhow::{Result, ensure};
use tokio::{task::JoinSet, time::interval};
use trilby_testbed::{
    Node, eventually,
    workload::{Client, Event, History, ONE_SHOT_DELAYS, REPEATING_JOBS, Ticks, repeating_job},
};

/// The only sidecar.
pub(super) const SIDECAR: Node = Node::Sidecar(0);
/// Interval between two requests for a one-shot job.
const REQUEST_INTERVAL: Duration = Duration::from_millis(50);
/// The load is steady if every one-second job has fired on schedule for this many seconds.
const STEADY_SECONDS: u64 = 10;

/// The running load. Dropping this value stops the requests for one-shot jobs.
#[derive(Debug)]
pub(super) struct SteadyLoad {
    client: Client,
    requests: JoinSet<()>,
}

impl SteadyLoad {
    pub(super) async fn start(history: &History) -> Result<Self> {
        let client = Client::new(history);
        eventually(async || client.reach_scheduler(SIDECAR).await).await?;
        let period = Duration::from_secs(1);
        client.schedule_repeating_jobs(period).await?;
        let mut requests = JoinSet::new();
        requests.spawn(keep_requesting(client.clone(), history.clone()));
        Ok(Self { client, requests })
    }

    /// Stops the load, and deletes the one-second jobs so that a later run can create them again.
    pub(super) async fn stop(mut self) -> Result<()> {
        self.requests.shutdown().await;
        self.client.delete_repeating_jobs().await
    }
}

/// Fails if a one-second job has recently paused or has been catching up on missed ticks.
pub(super) fn check_steady(history: &History) -> Result<()> {
    let window = Duration::from_secs(STEADY_SECONDS);
    let since = history.now().saturating_sub(window);
    for name in (0..REPEATING_JOBS).map(repeating_job) {
        let deliveries = history.read(|entries| {
            let recent = entries.iter().rev().take_while(|(time, _)| *time > since);
            let is_delivery =
                |event: &_| matches!(event, Event::Delivered { job, .. } if *job == name);
            recent.filter(|(_, event)| is_delivery(event)).count() as u64
        });
        ensure!(
            deliveries.abs_diff(STEADY_SECONDS) <= 1,
            "job {name} fired {deliveries} times in the last {window:?}"
        );
    }
    Ok(())
}

/// Requests one-shot jobs without waiting for the responses, so that the rate stays the same while
/// the scheduler is unavailable.
async fn keep_requesting(client: Client, history: History) {
    // A saved volume can contain the jobs of an earlier run.
    let run: u32 = rand::random();
    let mut ticker = interval(REQUEST_INTERVAL);
    let mut requests = JoinSet::new();
    for (index, delay) in ONE_SHOT_DELAYS.into_iter().cycle().enumerate() {
        ticker.tick().await;
        let client = client.clone();
        let job = format!("once-{run}-{index}");
        let ticks = Ticks {
            first: history.now() + Duration::from_secs(delay),
            period: None,
        };
        requests.spawn(async move { client.schedule(SIDECAR, job, ticks).await });
        // The history records a failure.
        while requests.try_join_next().is_some() {}
    }
}
