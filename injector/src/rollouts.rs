//! Looks up the `ReplicaSet` and the Deployment of a pod that requests a shared instance.

use std::{fmt::Display, time::Duration};

use serde_json::Value;
use tokio::time::timeout;
use trilby_injector_core::{claimed_controller, rollout};
use trilby_runtime::chain;
use trilby_sidecar::Owner;

use crate::{Kubernetes, kubernetes::CallError};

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
            let name = rollout::deployment_of(&replica_set)?;
            let deployment = look_up(&name, self.0.deployment(&name)).await?;
            Some(rollout::can_reject_pods(&replica_set, &deployment))
        };
        decide.await == Some(true)
    }

    /// Checks the UID, so that a forged request learns nothing about a workload.
    async fn replica_set(&self, namespace: &str, controller: Option<&Owner>) -> Option<Value> {
        let controller = controller.filter(|owner| owner.kind == "ReplicaSet");
        let (workload, uid) = claimed_controller(namespace, controller).ok()?;
        let replica_set = look_up(&workload, self.0.workload(&workload)).await?;
        (replica_set["metadata"]["uid"] == uid).then_some(replica_set)
    }
}

/// Returns the result of `request`, or logs why it has none.
async fn look_up(
    workload: &impl Display,
    request: impl Future<Output = Result<Value, CallError>>,
) -> Option<Value> {
    let error = match timeout(TIMEOUT, request).await {
        Ok(Ok(object)) => return Some(object),
        Ok(Err(error)) => chain(&error),
        Err(error) => chain(&error),
    };
    tracing::warn!(%workload, error, "failed to inspect the pod's workload");
    None
}
