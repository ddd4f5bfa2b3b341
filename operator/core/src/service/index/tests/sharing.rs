//! Tests the selector and the owners of a Service that several workloads share.

use super::*;
use crate::service::desired::MAX_OWNERS;

/// Builds a workload of the app `checkout`. `patch` is merged into its `spec`.
fn workload(kind: WorkloadKind, name: &str, patch: &Value) -> ServiceWorkload {
    let annotations = json!({"dapr.io/enabled": "true", "dapr.io/app-id": "checkout"});
    let mut spec = json!({
        "selector": {"matchLabels": {"app": name}},
        "template": {"metadata": {"annotations": annotations, "labels": {"app": name}}},
    });
    merge(&mut spec, patch);
    let metadata = json!({"name": name, "namespace": "shop", "uid": name});
    ServiceWorkload::read(kind, &json!({"metadata": metadata, "spec": spec})).unwrap()
}

/// Returns an index with one Deployment per patch, named `blue`, `green` and `red`.
fn index_of(patches: &[Value]) -> ServiceIndex {
    let mut index = empty();
    for (name, patch) in ["blue", "green", "red"].into_iter().zip(patches) {
        index.apply_workload(workload(WorkloadKind::Deployment, name, patch));
    }
    index
}

fn sidecars(mut labels: Value) -> Value {
    labels["dapr.io/app-id"] = "checkout".into();
    labels["dapr.io/sidecar-injected"] = "true".into();
    labels
}

fn tier() -> Value {
    json!({"selector": {"matchLabels": {"tier": "web"}}})
}

fn app_port(mut patch: Value) -> Value {
    patch["template"]["metadata"]["annotations"]["dapr.io/app-port"] = "80".into();
    patch
}

fn expressions() -> Value {
    let expressions = json!([{"key": "app", "operator": "Exists"}]);
    json!({"selector": {"matchLabels": null, "matchExpressions": expressions}})
}

fn own_daprd(mut patch: Value) -> Value {
    patch["template"]["spec"] = json!({"containers": [{"name": "daprd"}]});
    patch
}

fn owners(index: &ServiceIndex) -> Vec<(String, bool)> {
    let owners = desired(index)
        .metadata
        .owner_references
        .unwrap()
        .into_iter();
    owners
        .map(|owner| (owner.name, owner.controller == Some(true)))
        .collect()
}

#[rstest]
#[case::single(&[json!({})], json!({"app": "blue"}), 0)]
#[case::two(&[json!({}), json!({})], sidecars(json!({})), 0)]
#[case::common_label(&[tier(), tier()], sidecars(json!({"tier": "web"})), 0)]
#[case::expressions(&[expressions()], sidecars(json!({})), 0)]
#[case::expressions_and_own_daprd(&[own_daprd(expressions())], json!({"app": "blue"}), 0)]
#[case::own_daprd_first(&[own_daprd(json!({})), json!({})], json!({"app": "blue"}), 1)]
#[case::own_daprd_second(&[json!({}), own_daprd(json!({}))], json!({"app": "blue"}), 1)]
#[case::own_daprd_with_other_name(
    &[json!({"template": {"spec": {"initContainers": [{"image": "r:5000/daprd:1.18.2"}]}}}), json!({})],
    json!({"app": "blue"}), 1
)]
#[case::own_daprd_with_labels(
    &[own_daprd(json!({"template": {"metadata": {"labels": sidecars(json!({}))}}})), json!({})],
    sidecars(json!({})), 0
)]
#[case::other_internal_port(
    &[json!({}), json!({"template": {"metadata": {"annotations": {"dapr.io/internal-grpc-port": "1"}}}})],
    json!({"app": "blue"}), 1
)]
#[case::other_metrics_port(
    &[json!({}), json!({"template": {"metadata": {"annotations": {"dapr.io/metrics-port": "1"}}}})],
    sidecars(json!({})), 0
)]
#[case::older_worker(&[json!({}), app_port(json!({}))], json!({"app": "green"}), 0)]
#[case::worker_without_the_common_label(
    &[app_port(tier()), app_port(tier()), json!({})], sidecars(json!({"tier": "web"})), 0
)]
#[case::selected_worker(
    &[app_port(json!({})), app_port(json!({})), json!({})], sidecars(json!({})), 1
)]
fn selects_all_compatible_workloads(
    #[case] patches: &[Value],
    #[case] selector: Value,
    #[case] warnings: usize,
) {
    let index = index_of(patches);
    assert_eq!(json!(desired(&index).spec.unwrap().selector), selector);
    assert_eq!(index.warnings(&checkout()).len(), warnings);
}

#[test]
fn app_id_that_is_no_label_value_is_not_selected_by() {
    let mut patch = expressions();
    patch["template"] = json!({"metadata": {"annotations": {"dapr.io/app-id": "checkout-"}}});
    let service = alone(&workload(WorkloadKind::Deployment, "blue", &patch), true);
    assert_eq!(
        json!(service.unwrap().spec.unwrap().selector),
        json!({"app": "blue"})
    );
}

#[test]
fn all_workloads_own_the_service_and_the_controller_stays() {
    let mut index = settled("web");
    index.apply_workload(workload(WorkloadKind::DaemonSet, "older", &json!({})));
    assert_eq!(
        owners(&index),
        [("web".into(), true), ("older".into(), false)]
    );
    index.delete_workload("web");
    assert_eq!(owners(&index), [("older".into(), true)]);
}

#[test]
fn owners_are_limited_to_the_controller_and_the_newest() {
    let mut index = settled("web");
    for revision in 10..50 {
        let name = revision.to_string();
        index.apply_workload(workload(WorkloadKind::Deployment, &name, &json!({})));
    }
    let owners = owners(&index);
    assert_eq!(owners.len(), MAX_OWNERS);
    assert_eq!(owners[..2], [("web".into(), true), ("49".into(), false)]);
}

#[test]
fn deletes_service_that_the_last_owner_no_longer_needs() {
    let mut index = index_of(&[json!({}), json!({})]);
    let mut service = desired(&index);
    service.metadata.uid = Some("service-uid".to_owned());
    index.apply_service(service);
    index.delete_workload("blue");
    index.apply_workload(annotated("green", &json!({"dapr.io/enabled": "false"})));
    assert!(is_deleted(&index));
}

#[test]
fn rejection_is_reported_on_every_workload() {
    let warnings = index_of(&[json!({}), json!({})]).rejections(&checkout(), "exceeded quota");
    assert_eq!(warnings.len(), 2);
    assert_eq!(warnings[1].reason, Reason::ServiceRejected);
    assert!(warnings[1].message.ends_with(": exceeded quota"));
}
