//! What to do about one pod.

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use trilby_model::{DAPRD, ENABLED, enables_sidecar, opt_in, shared::INSTANCE};

/// Selects the pods that may lack a sidecar. The injector labels those that it gave one, and those
/// that it bound to a shared instance; the watchdog those that it found to have one.
pub const SELECTOR: &str =
    "!dapr.io/sidecar-injected,!dapr.io/watchdog-patched,!trilby.dev/bound-to";

/// What to do about a pod.
#[derive(Clone, Debug, PartialEq)]
pub enum PodPlan {
    /// It is as it should be, or nothing can be done about it.
    Keep,
    /// It has a sidecar, and no label that says so.
    Label,
    /// It has no sidecar. Its owner would replace it, if it has one.
    Missing(Option<OwnerReference>),
}

/// Whether the injector would give a pod a sidecar, as far as its metadata tells. Of one that it
/// passes over each replacement would be without, too.
pub fn wants_sidecar(metadata: &ObjectMeta) -> bool {
    let labels = metadata.labels.as_ref();
    let has_label = |label: &str| labels.is_some_and(|labels| labels.contains_key(label));
    metadata.annotations.as_ref().is_some_and(|annotations| {
        let enabled = annotations.get(ENABLED);
        enabled.is_some_and(|it| enables_sidecar(it)) && opt_in(annotations, has_label).is_some()
    })
}

/// What to do about a pod.
pub fn plan(pod: &Pod) -> PodPlan {
    let mut owners = pod.metadata.owner_references.iter().flatten();
    let owner = owners.find(|it| it.controller == Some(true));
    // Pods of the kubelet cannot be replaced by anybody.
    let is_static = owner.is_some_and(|owner| owner.kind == "Node");
    if !wants_sidecar(&pod.metadata) || is_ending(pod) || is_labelled(pod) || is_static {
        return PodPlan::Keep;
    }
    if has_sidecar(pod) {
        return PodPlan::Label;
    }
    PodPlan::Missing(owner.cloned())
}

fn is_ending(pod: &Pod) -> bool {
    let phase = pod.status.as_ref().and_then(|it| it.phase.as_deref());
    pod.metadata.deletion_timestamp.is_some() || matches!(phase, Some("Succeeded" | "Failed"))
}

/// Whether a label says that nothing has to be done. Servers may pass over selectors.
fn is_labelled(pod: &Pod) -> bool {
    let selected = SELECTOR.split(',').map(|term| term.trim_start_matches('!'));
    let labels = pod.metadata.labels.as_ref();
    let mut all = selected.chain([INSTANCE]);
    all.any(|label| labels.is_some_and(|it| it.contains_key(label)))
}

/// A native sidecar is an init container.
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

    /// An annotated pod of a `ReplicaSet` that has no sidecar, with further fields.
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
            PodPlan::Missing(None) => "missing for good",
        }
    }

    #[rstest]
    #[case::not_asked(json!({"annotations": null}), "keep")]
    #[case::declined(json!({"annotations": {"dapr.io/enabled": "false"}}), "keep")]
    #[case::other_spelling(json!({"annotations": {"dapr.io/enabled": "yes"}}), "keep")]
    #[case::any_case(json!({"annotations": {"dapr.io/enabled": "True"}}), "missing")]
    #[case::overridden(
        json!({"annotations": {"dapr.io/enabled": "true", "openfunction.io/enable-dapr": "false"}}),
        "keep"
    )]
    #[case::injected(json!({"labels": {"dapr.io/sidecar-injected": "true"}}), "keep")]
    #[case::labelled(json!({"labels": {"dapr.io/watchdog-patched": "true"}}), "keep")]
    #[case::bound(json!({"labels": {"trilby.dev/bound-to": "a"}}), "keep")]
    #[case::instance(json!({"labels": {INSTANCE: "a"}}), "keep")]
    #[case::being_deleted(json!({"deletionTimestamp": "2026-01-01T00:00:00Z"}), "keep")]
    #[case::without_owner(json!({"ownerReferences": []}), "missing for good")]
    #[case::of_the_kubelet(json!({"ownerReferences": [
        {"apiVersion": "v1", "kind": "Node", "name": "n", "uid": "u", "controller": true},
    ]}), "keep")]
    fn metadata_decides(#[case] metadata: Value, #[case] expected: &str) {
        assert_eq!(planned(&json!({"metadata": metadata})), expected);
    }

    #[rstest]
    #[case::without_sidecar(json!({}), "missing")]
    #[case::sidecar(json!({"spec": {"containers": [{"name": "app"}, {"name": "daprd"}]}}), "label")]
    #[case::native(json!({"spec": {"initContainers": [{"name": "daprd"}]}}), "label")]
    #[case::finished(json!({"status": {"phase": "Succeeded"}}), "keep")]
    fn containers_decide(#[case] fields: Value, #[case] expected: &str) {
        assert_eq!(planned(&fields), expected);
    }
}
