//! Plans the watchdog's action for one pod.

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use trilby_model::{DAPRD, ENABLED, enables_sidecar, opt_in, shared::INSTANCE};

/// Labels that exempt a pod from the watchdog. The injector labels a pod after adding a sidecar or
/// binding the pod to a shared instance. The watchdog labels a pod if it finds that the pod has a
/// sidecar.
const EXEMPTING_LABELS: [&str; 4] = [
    "dapr.io/sidecar-injected",
    "dapr.io/watchdog-patched",
    "trilby.dev/bound-to",
    INSTANCE,
];

/// The watchdog's action for a pod.
#[derive(Clone, Debug, PartialEq)]
pub enum PodPlan {
    /// Do nothing: the pod is fine or cannot be fixed.
    Keep,
    /// Label the pod. The pod has a sidecar, but no label says so.
    Label,
    /// The pod lacks a sidecar. The value is the pod's owner, if there is an owner that would
    /// recreate the pod.
    Missing(Option<OwnerReference>),
}

/// Returns true if the injector would inject a sidecar and no label shows that the pod has one.
/// Evicting a pod that the injector skips is pointless, because its replacement would be skipped too.
pub(crate) fn may_lack_sidecar(metadata: &ObjectMeta) -> bool {
    let labels = metadata.labels.as_ref();
    let has_label = |label: &str| labels.is_some_and(|labels| labels.contains_key(label));
    let wants_sidecar = metadata.annotations.as_ref().is_some_and(|annotations| {
        let enabled = annotations.get(ENABLED);
        enabled.is_some_and(|value| enables_sidecar(value))
            && opt_in(annotations, has_label).is_some()
    });
    wants_sidecar && !EXEMPTING_LABELS.into_iter().any(has_label)
}

/// Returns the watchdog's action for a pod.
pub fn plan(pod: &Pod) -> PodPlan {
    let mut owners = pod.metadata.owner_references.iter().flatten();
    let owner = owners.find(|owner| owner.controller == Some(true));
    // Static pods belong to the kubelet, and evicting them does not replace them.
    let is_static = owner.is_some_and(|owner| owner.kind == "Node");
    if !may_lack_sidecar(&pod.metadata) || is_terminating(pod) || is_static {
        return PodPlan::Keep;
    }
    if has_sidecar(pod) {
        return PodPlan::Label;
    }
    PodPlan::Missing(owner.cloned())
}

fn is_terminating(pod: &Pod) -> bool {
    let phase = pod
        .status
        .as_ref()
        .and_then(|status| status.phase.as_deref());
    pod.metadata.deletion_timestamp.is_some() || matches!(phase, Some("Succeeded" | "Failed"))
}

/// Returns true if the pod has a daprd container. A native sidecar is an init container.
pub(crate) fn has_sidecar(pod: &Pod) -> bool {
    pod.spec.as_ref().is_some_and(|spec| {
        let inits = spec.init_containers.iter().flatten();
        let mut containers = spec.containers.iter().chain(inits);
        containers.any(|container| container.name == DAPRD)
    })
}

#[cfg(test)]
mod tests {
    use json_patch::merge;
    use rstest::rstest;
    use serde_json::{Value, json};

    use super::*;

    /// Returns the plan for a Dapr-enabled `ReplicaSet` pod without a sidecar. `fields` is merged
    /// into the pod first.
    fn planned(fields: &Value) -> &'static str {
        let owner = json!({
            "apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "r", "uid": "u", "controller": true,
        });
        let mut pod = json!({
            "metadata": {"annotations": {"dapr.io/enabled": "true"}, "ownerReferences": [owner]},
            "spec": {"containers": [{"name": "app"}]},
        });
        merge(&mut pod, fields);
        match plan(&serde_json::from_value(pod).unwrap()) {
            PodPlan::Keep => "keep",
            PodPlan::Label => "label",
            PodPlan::Missing(Some(owner)) if owner.name == "r" => "missing",
            PodPlan::Missing(Some(_)) => "missing from another owner",
            PodPlan::Missing(None) => "missing without owner",
        }
    }

    #[rstest]
    #[case::not_annotated(json!({"annotations": null}), "keep")]
    #[case::disabled(json!({"annotations": {"dapr.io/enabled": "false"}}), "keep")]
    #[case::other_spelling(json!({"annotations": {"dapr.io/enabled": "yes"}}), "keep")]
    #[case::any_case(json!({"annotations": {"dapr.io/enabled": "True"}}), "missing")]
    #[case::overridden(
        json!({"annotations": {"dapr.io/enabled": "true", "openfunction.io/enable-dapr": "false"}}),
        "keep"
    )]
    #[case::injected(json!({"labels": {"dapr.io/sidecar-injected": "true"}}), "keep")]
    #[case::labeled(json!({"labels": {"dapr.io/watchdog-patched": "true"}}), "keep")]
    #[case::bound(json!({"labels": {"trilby.dev/bound-to": "a"}}), "keep")]
    #[case::instance(json!({"labels": {INSTANCE: "a"}}), "keep")]
    #[case::being_deleted(json!({"deletionTimestamp": "2026-01-01T00:00:00Z"}), "keep")]
    #[case::without_owner(json!({"ownerReferences": []}), "missing without owner")]
    #[case::static_pod(json!({"ownerReferences": [
        {"apiVersion": "v1", "kind": "Node", "name": "n", "uid": "u", "controller": true},
    ]}), "keep")]
    fn plan_depends_on_metadata(#[case] metadata: Value, #[case] expected: &str) {
        assert_eq!(planned(&json!({"metadata": metadata})), expected);
    }

    #[rstest]
    #[case::without_sidecar(json!({}), "missing")]
    #[case::sidecar(json!({"spec": {"containers": [{"name": "app"}, {"name": "daprd"}]}}), "label")]
    #[case::native(json!({"spec": {"initContainers": [{"name": "daprd"}]}}), "label")]
    #[case::finished(json!({"status": {"phase": "Succeeded"}}), "keep")]
    fn plan_depends_on_containers_and_phase(#[case] fields: Value, #[case] expected: &str) {
        assert_eq!(planned(&fields), expected);
    }
}
