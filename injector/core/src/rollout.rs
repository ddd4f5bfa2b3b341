//! Reads from a pod's `ReplicaSet` and Deployment how the pod is replaced (Kubernetes:
//! `pkg/controller/deployment`).

use serde::Deserialize;
use serde_json::Value;
use trilby_model::NamespacedName;
use trilby_sidecar::Owner;

const REVISION: &str = "deployment.kubernetes.io/revision";

/// Returns true if the Deployment of `replica_set` cannot surge, as with the strategy `Recreate`.
pub fn replaces_in_place(replica_set: &Value) -> bool {
    let annotations = &replica_set["metadata"]["annotations"];
    let desired = &annotations["deployment.kubernetes.io/desired-replicas"];
    desired.is_string() && *desired == annotations["deployment.kubernetes.io/max-replicas"]
}

/// Returns the name of the Deployment that controls `replica_set`.
pub fn deployment_of(replica_set: &Value) -> Option<NamespacedName> {
    let metadata = &replica_set["metadata"];
    let owners = Vec::<Owner>::deserialize(&metadata["ownerReferences"]).ok()?;
    let is_deployment =
        |owner: &&Owner| owner.api_version == "apps/v1" && owner.kind == "Deployment";
    let name = &owners.iter().find(is_deployment)?.name;
    let namespace = metadata["namespace"].as_str()?;
    trilby_config::name::is_subdomain(name).then(|| NamespacedName::new(namespace, name))
}

/// Returns true if rejecting a pod of `replica_set` only keeps that `ReplicaSet` from starting: the
/// older pods of the Deployment serve, or it has never run.
///
/// An outdated status does no harm, because the `ReplicaSet` retries a rejected pod.
pub fn can_reject_pods(replica_set: &Value, deployment: &Value) -> bool {
    let has = |object: &Value, pods: &str| {
        object["status"][pods]
            .as_u64()
            .is_some_and(|count| count > 0)
    };
    let is_first = replica_set["metadata"]["annotations"][REVISION] == "1";
    !has(replica_set, "replicas")
        && (has(deployment, "availableReplicas") || is_first && is_rolling_out(deployment))
}

/// The condition keeps the reason of a completed rollout, even if the Deployment loses all its pods.
fn is_rolling_out(deployment: &Value) -> bool {
    let status = &deployment["status"];
    let mut conditions = status["conditions"].as_array().into_iter().flatten();
    let is_incomplete = |condition: &Value| {
        condition["type"] == "Progressing" && condition["reason"] != "NewReplicaSetAvailable"
    };
    status["observedGeneration"].is_null() || conditions.any(is_incomplete)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    #[rstest]
    #[case::old_pods_serve("2", 0, 3, "ReplicaSetUpdated", true)]
    #[case::new_app("1", 0, 0, "NewReplicaSetCreated", true)]
    #[case::old_pods_are_deleted("2", 0, 0, "NewReplicaSetCreated", false)]
    #[case::one_of_several_pods_is_lost("2", 2, 2, "NewReplicaSetAvailable", false)]
    #[case::only_pod_is_lost("1", 0, 0, "NewReplicaSetAvailable", false)]
    fn rejects_no_pod_that_a_running_app_needs(
        #[case] revision: &str,
        #[case] own_pods: u8,
        #[case] available: u8,
        #[case] progress: &str,
        #[case] expected: bool,
    ) {
        let metadata = json!({"annotations": {REVISION: revision}});
        let replica_set = json!({"metadata": metadata, "status": {"replicas": own_pods}});
        let deployment = json!({"status": {
            "observedGeneration": 1, "availableReplicas": available,
            "conditions": [{"type": "Progressing", "reason": progress}],
        }});
        assert_eq!(can_reject_pods(&replica_set, &deployment), expected);
    }
}
