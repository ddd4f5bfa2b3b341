//! Looks up the `ReplicaSet` and the Deployment of a pod that requests a shared instance.

use std::time::Duration;

use serde_json::Value;
use tokio::time::timeout;
use trilby_injector_core::{claimed_controller, rollout};
use trilby_runtime::chain;
use trilby_sidecar::Owner;

use crate::Kubernetes;

/// Timeout of a lookup. A slow API server must not keep a pod from being admitted.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The source of facts about the rollout to which a pod belongs. If a lookup fails, the result is the
/// one that admits the pod.
pub struct Rollouts(Kubernetes);

// === impl Rollouts ===

impl Rollouts {
    /// Creates a source that asks the API server for each pod.
    pub const fn new(kubernetes: Kubernetes) -> Self {
        Self(kubernetes)
    }

    /// Returns true if the pods of `controller` belong to a Deployment that cannot surge.
    pub(crate) async fn replaces_in_place(
        &self,
        namespace: &str,
        controller: Option<&Owner>,
    ) -> bool {
        let replica_set = self.replica_set(namespace, controller).await;
        replica_set.as_ref().is_some_and(rollout::replaces_in_place)
    }

    /// Returns true if no running app depends on a new pod of `controller`.
    pub(crate) async fn can_reject(&self, namespace: &str, controller: Option<&Owner>) -> bool {
        let decide = async {
            let replica_set = self.replica_set(namespace, controller).await?;
            let deployment = self.get(&rollout::deployment_path(&replica_set)?).await?;
            Some(rollout::can_reject_pods(&replica_set, &deployment))
        };
        decide.await == Some(true)
    }

    /// Checks the UID, so that a forged request learns nothing about a workload.
    async fn replica_set(&self, namespace: &str, controller: Option<&Owner>) -> Option<Value> {
        let controller = controller.filter(|owner| owner.kind == "ReplicaSet");
        let (path, uid) = claimed_controller(namespace, controller).ok()?;
        let replica_set = self.get(&path).await?;
        (replica_set["metadata"]["uid"] == uid).then_some(replica_set)
    }

    async fn get(&self, path: &str) -> Option<Value> {
        let error = match timeout(TIMEOUT, self.0.get("get the workload", path)).await {
            Ok(Ok(workload)) => return Some(workload),
            Ok(Err(error)) => chain(&error),
            Err(error) => chain(&error),
        };
        tracing::warn!(path, error, "failed to inspect the pod's workload");
        None
    }
}
