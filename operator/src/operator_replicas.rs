//! The other replicas of the operator: sidecars are spread over all of them.

use std::env;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};
use trilby_operator_core::rolling_restart::TimeSlot;

/// What the chart labels the pods of the operator with.
const LABEL: &str = "app=dapr-operator";

/// How long the time slot of this replica is taken for known.
const CACHE_TIME: Duration = Duration::from_mins(1);

const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// Tells when this replica may have sidecars restart their runtime, so that no two do at once.
#[derive(Clone)]
pub(crate) struct OperatorReplicas {
    pods: Api<Pod>,
    own: String,
    slot: Arc<Mutex<Option<(Instant, TimeSlot)>>>,
}

// === impl OperatorReplicas ===

impl OperatorReplicas {
    /// Those in the namespace of the control plane. This one is the pod that is named like the host.
    pub(crate) fn new(client: Client, namespace: &str) -> Self {
        Self {
            pods: Api::namespaced(client, namespace),
            own: env::var("HOSTNAME").unwrap_or_default(),
            slot: Arc::default(),
        }
    }

    /// Whether this one may now. Where the others can't be listed, there are none.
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
        let slot = self.find().await.unwrap_or(TimeSlot { index: 0, count: 1 });
        *known = Some((Instant::now(), slot));
        slot
    }

    async fn find(&self) -> Option<TimeSlot> {
        let params = ListParams::default().labels(LABEL);
        let listed = timeout(READ_TIMEOUT, self.pods.list_metadata(&params)).await;
        let pods = listed.ok()?.ok()?;
        let mut names: Vec<String> = pods.iter().map(ResourceExt::name_any).collect();
        names.sort_unstable();
        Some(TimeSlot {
            index: names.iter().position(|name| *name == self.own)?,
            count: names.len(),
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trilby_k8s::testing::answers;

    use super::*;

    #[tokio::test]
    async fn the_slot_is_that_of_the_own_pod_by_name() {
        let items = ["c", "a", "b"].map(|name| json!({"metadata": {"name": name}}));
        let script = answers(move |_, path| {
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
    async fn one_that_can_not_see_others_asks_seldom() {
        let script = answers(|_, _| (403, json!({"code": 403})));
        let replicas = OperatorReplicas::new(script.client(), "dapr-system");
        assert!(replicas.may_notify().await && replicas.may_notify().await);
        assert_eq!(script.calls().len(), 1);
    }
}
