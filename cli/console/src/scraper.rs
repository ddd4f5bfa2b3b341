//! Reads the metrics of all sidecars in rounds, at a limited rate.

use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, stream};
use tokio::time::{Instant, sleep_until};
use trilby_check::Pods;
use trilby_check_core::PodRequest;
use trilby_console_core::{Rights, SCRAPES_PER_SECOND};
use trilby_model::NamespacedName;
use trilby_runtime::now;
use trilby_traffic::{Collector, MAX_SCRAPE_DURATION, Scrape};

use crate::cluster::Cluster;

/// Interval between two batches of scrapes, in seconds. A round has as many batches as it needs.
const INTERVAL_SECONDS: u8 = 10;
const INTERVAL: Duration = Duration::from_secs(INTERVAL_SECONDS as u64);
const BATCH: usize = SCRAPES_PER_SECOND * INTERVAL_SECONDS as usize;
/// Maximum number of concurrent scrapes. Each one can hold a response of several MiB.
const CONCURRENCY: usize = 8;
/// Timeout of one scrape. The collector recognizes a slow sidecar by this duration.
const TIMEOUT: Duration = MAX_SCRAPE_DURATION.unsigned_abs();

/// Adds a round to the history of `cluster` after every pass over the sidecars. Runs until it is
/// canceled.
pub(crate) async fn run(cluster: Arc<Cluster>, pods: Pods) {
    let mut collector = Collector::default();
    let rights = Rights::all();
    let mut next_batch = Instant::now();
    cluster.wait_until_loaded().await;
    loop {
        sleep_until(next_batch).await;
        let targets = cluster.with(|state| state.view(&rights).scrapes());
        for batch in targets.chunks(BATCH) {
            sleep_until(next_batch).await;
            next_batch = Instant::now() + INTERVAL;
            let due = batch
                .iter()
                .filter(|(app, request)| collector.is_due(app, &request.pod));
            let scrapes: Vec<_> = due.map(|target| scrape(&pods, target.clone())).collect();
            let mut scrapes = stream::iter(scrapes).buffer_unordered(CONCURRENCY);
            while let Some(scrape) = scrapes.next().await {
                collector.record(scrape, targets.len());
            }
        }
        if targets.is_empty() {
            next_batch = Instant::now() + INTERVAL;
        }
        cluster.add_round(collector.finish());
    }
}

async fn scrape(pods: &Pods, (app, request): (NamespacedName, PodRequest)) -> Scrape {
    let pod = request.pod.clone();
    let sent = now();
    let response = pods.collect(vec![request], TIMEOUT).await.pop();
    Scrape {
        app,
        pod,
        sent,
        ended: now(),
        text: response.map_or_else(|| Err("no response".to_owned()), |response| response.text),
    }
}
