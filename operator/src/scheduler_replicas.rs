//! Finds the number of scheduler replicas that divide a concurrency limit among them.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::apps::v1::StatefulSet;
use kube::{Api, Client};
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};
use trilby_operator_core::concurrency::dividing_replicas;

/// Name of the scheduler's `StatefulSet` in the Helm chart.
const NAME: &str = "dapr-scheduler-server";

const CACHE_TIME: Duration = Duration::from_mins(1);

/// Timeout for reading the `StatefulSet`. The API server waits two seconds for the webhook.
const READ_TIMEOUT: Duration = Duration::from_millis(500);

/// Reads the scheduler's `StatefulSet` on demand. Clones share the cached result.
#[derive(Clone)]
pub(crate) struct SchedulerReplicas {
    api: Api<StatefulSet>,
    known: Arc<Mutex<Option<(Instant, u32)>>>,
}

impl SchedulerReplicas {
    /// Creates a reader for the scheduler in the control plane namespace.
    pub(crate) fn new(client: Client, namespace: &str) -> Self {
        Self {
            api: Api::namespaced(client, namespace),
            known: Arc::default(),
        }
    }

    /// Returns the number of replicas that divide each limit. If the read fails, returns the last
    /// known number, or 1.
    pub(crate) async fn count(&self) -> u32 {
        let mut known = self.known.lock().await;
        if let Some((since, count)) = *known
            && since.elapsed() < CACHE_TIME
        {
            return count;
        }
        let count = self.read().await.or(known.map(|(_, count)| count));
        known.insert((Instant::now(), count.unwrap_or(1))).1
    }

    async fn read(&self) -> Option<u32> {
        let read = timeout(READ_TIMEOUT, self.api.get(NAME)).await;
        let read = read.inspect_err(|error| log_failure(error)).ok()?;
        let scheduler = read.inspect_err(|error| log_failure(error)).ok()?;
        Some(dividing_replicas(&scheduler))
    }
}

fn log_failure(error: &(dyn std::error::Error + 'static)) {
    tracing::debug!(error, "failed to get the scheduler's StatefulSet");
}
