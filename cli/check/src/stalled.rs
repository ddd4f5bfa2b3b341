//! Searches the apps of a cluster for workflows that have stalled (docs/adr/0027).

use std::{pin::pin, time::Duration};

use futures::{StreamExt, stream};
use kube::Client;
use tokio::time::{Instant, timeout_at};
use trilby_check_core::{Facts, LoopbackPort, workflow::Instance};
use trilby_runtime::{BoxError, chain};

use crate::{Loopback, Workflows};

/// Maximum number of apps that are searched concurrently.
const CONCURRENCY: usize = 8;
/// The search of an app ends when it has found this number of instances.
const MAX_FOUND: usize = 1000;
/// Maximum length of an instance ID in a finding, in characters. A sidecar controls that length.
const MAX_ID_CHARS: usize = 200;

/// Records the stalled workflows of each app, as far as they are found within `timeout`.
pub(crate) async fn record(client: &Client, timeout: Duration, facts: &mut Facts) {
    let deadline = Instant::now() + timeout;
    let searches = stream::iter(facts.begin_workflow_search()).map(async |(workload, port)| {
        let mut found = Vec::new();
        let searched = timeout_at(deadline, Box::pin(search(client, port, &mut found))).await;
        let timed_out = |_| Err("timed out before all instances were read (see --timeout)".into());
        (workload, found, searched.unwrap_or_else(timed_out))
    });
    let mut searches = pin!(searches.buffered(CONCURRENCY));
    while let Some((workload, mut found, result)) = searches.next().await {
        // A state store can list a key twice.
        found.sort();
        found.dedup();
        let error = result.err().map(|error| chain(&*error));
        facts.record_stalled_workflows(workload, found, error.as_deref());
    }
}

/// Adds the IDs of an app's stalled instances to `found`. An unreadable instance does not end the
/// search, but makes it fail afterward.
async fn search(
    client: &Client,
    port: LoopbackPort,
    found: &mut Vec<String>,
) -> Result<(), BoxError> {
    let workflows = Workflows::connect(Loopback::new(client.clone()), port).await?;
    let mut position = None;
    let mut result = Ok(());
    loop {
        let mut batch = pin!(workflows.batch(&mut position).await?);
        while let Some(instance) = batch.next().await {
            match async { stalled_id(&workflows, instance?).await }.await {
                Ok(id) => found.extend(id),
                Err(error) => result = Err(error),
            }
        }
        if position.is_none() || found.len() >= MAX_FOUND {
            return result;
        }
    }
}

async fn stalled_id(workflows: &Workflows, instance: Instance) -> Result<Option<String>, BoxError> {
    let now = trilby_runtime::now();
    if !instance.is_idle(now) || workflows.history(&instance.id).await?.has_pending_step() {
        return Ok(None);
    }
    // The instance may have completed before its history was read.
    let current = workflows.state(instance.id, false).await?;
    let stalled = current.filter(|current| current.is_idle(now));
    Ok(stalled.map(|stalled| stalled.id.chars().take(MAX_ID_CHARS).collect()))
}
