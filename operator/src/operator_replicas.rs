//! Discovers the other operator replicas. Sidecar connections are spread over all replicas.

use std::env;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};
use trilby_operator_core::rolling_restart::TimeSlot;

/// Label selector for the operator pods, as labeled by the Helm chart.
const LABEL: &str = "app=dapr-operator";

/// How long this replica caches its time slot for restarting sidecars.
const CACHE_TIME: Duration = Duration::from_mins(1);

const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// Decides when this operator replica may trigger sidecar restarts. No two operator replicas may
/// trigger restarts at the same time.
#[derive(Clone)]
pub(crate) struct OperatorReplicas {
    pods: Api<Pod>,
    own: String,
    slot: Arc<Mutex<Option<(Instant, TimeSlot)>>>,
}

// === impl OperatorReplicas ===

impl OperatorReplicas {
    /// Creates a tracker that looks for operator pods in the control plane namespace. This replica
    /// is the pod whose name equals `HOSTNAME`.
    pub(crate) fn new(client: Client, namespace: &str) -> Self {
        Self {
            pods: Api::namespaced(client, namespace),
            own: env::var("HOSTNAME").unwrap_or_default(),
            slot: Arc::default(),
        }
    }

    /// Returns true if this replica may notify sidecars now. If the operator pods cannot be listed,
    /// this replica keeps its last time slot. Without one, it assumes that it is the only replica.
    pub(crate) async fn may_notify(&self) -> bool {
        let since_epoch = trilby_runtime::now().as_duration().unsigned_abs();
        self.slot().await.may_notify(since_epoch)
    }

    async fn slot(&self) -> TimeSlot {
        let mut known = self.slot.lock().await;
        if let Some((since, slot)) = *known
            && since.elapsed() < CACHE_TIME
        {
            return slot;
        }
        let slot = self.find().await.or(known.map(|(_, slot)| slot));
        let slot = slot.unwrap_or(TimeSlot { index: 0, count: 1 });
        *known = Some((Instant::now(), slot));
        slot
    }

    async fn find(&self) -> Option<TimeSlot> {
        let params = ListParams::default().labels(LABEL);
        let listed = timeout(READ_TIMEOUT, self.pods.list_metadata(&params)).await;
        let listed = listed.inspect_err(|error| log_failure(error)).ok()?;
        let pods = listed.inspect_err(|error| log_failure(error)).ok()?;
        let mut names: Vec<String> = pods.iter().map(ResourceExt::name_any).collect();
        names.sort_unstable();
        Some(TimeSlot {
            index: names.iter().position(|name| *name == self.own)?,
            count: names.len(),
        })
    }
}

fn log_failure(error: &(dyn std::error::Error + 'static)) {
    tracing::debug!(error, "failed to list the operator's pods");
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trilby_k8s::testing::scripted_api;

    use super::*;

    #[tokio::test]
    async fn slot_is_position_of_own_pod_sorted_by_name() {
        let items = ["c", "a", "b"].map(|name| json!({"metadata": {"name": name}}));
        let script = scripted_api(move |_, path| {
            assert_eq!(path, "/api/v1/namespaces/dapr-system/pods");
            (200, json!({"items": items}))
        });
        for (own, index, count) in [("b", 1, 3), ("x", 0, 1)] {
            let mut replicas = OperatorReplicas::new(script.client(), "dapr-system");
            replicas.own = own.to_owned();
            assert_eq!(replicas.slot().await, TimeSlot { index, count });
        }
    }

    #[tokio::test]
    async fn caches_slot_when_pods_cannot_be_listed() {
        let script = scripted_api(|_, _| (403, json!({"code": 403})));
        let replicas = OperatorReplicas::new(script.client(), "dapr-system");
        assert!(replicas.may_notify().await && replicas.may_notify().await);
        assert_eq!(script.calls().len(), 1);
    }
}
