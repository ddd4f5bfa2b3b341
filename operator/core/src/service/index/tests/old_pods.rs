//! Tests that a Service stays for as long as the old pods of a changed workload need it.

use super::*;

/// Builds the second generation of the workload `web`, with additional pod annotations.
fn changed(kind: WorkloadKind, extra: &Value, status: &Value) -> ServiceWorkload {
    let mut annotations = json!({"dapr.io/enabled": "true", "dapr.io/app-id": "checkout"});
    merge(&mut annotations, extra);
    let object = json!({
        "metadata": {"name": "web", "namespace": "shop", "uid": "web", "generation": 2},
        "spec": {
            "selector": {"matchLabels": {"app": "web"}},
            "template": {"metadata": {"annotations": annotations}},
        },
        "status": status,
    });
    ServiceWorkload::read(kind, &object).unwrap()
}

#[rstest]
#[case::not_observed(WorkloadKind::Deployment,
    json!({"observedGeneration": 1, "replicas": 2, "updatedReplicas": 2}))]
#[case::no_new_pod(WorkloadKind::StatefulSet, json!({"observedGeneration": 2, "replicas": 2}))]
#[case::one_old_pod(WorkloadKind::Rollout,
    json!({"observedGeneration": "2", "replicas": 3, "updatedReplicas": 2}))]
#[case::one_old_node(WorkloadKind::DaemonSet,
    json!({"observedGeneration": 2, "currentNumberScheduled": 2, "updatedNumberScheduled": 1}))]
fn deletes_service_only_after_the_update(
    #[case] kind: WorkloadKind,
    #[case] status: Value,
    #[values(
        json!({"dapr.io/app-id": "other"}),
        json!({"dapr.io/app-id": "other", "trilby.dev/mode": "shared-deployment"}),
        json!({"dapr.io/enabled": "false"})
    )]
    extra: Value,
) {
    let mut index = settled("web");
    index.apply_workload(changed(kind, &extra, &status));
    assert_eq!(index.plan(&checkout()), ServicePlan::Keep);
    let finished = json!({"observedGeneration": "2", "replicas": 2, "updatedReplicas": 2});
    let affected = index.apply_workload(changed(kind, &extra, &finished));
    assert!(affected.contains(&checkout()) && is_deleted(&index));
}

/// Callers would find no address between a deletion and the instance's own Service.
#[rstest]
fn keeps_service_for_the_shared_instance(#[values(1, 2)] observed: u8) {
    let mut index = settled("web");
    let shared = json!({"trilby.dev/mode": "shared-deployment"});
    let status = json!({"observedGeneration": observed});
    index.apply_workload(changed(WorkloadKind::Deployment, &shared, &status));
    assert_eq!(index.plan(&checkout()), ServicePlan::Keep);
}

#[rstest]
#[case::typo("shared", Some(Mode::Sidecar))]
#[case::shared_instances_are_disabled("shared-deployment", None)]
fn keeps_service_if_the_injector_rejects_the_mode(
    #[case] mode: &str,
    #[case] cluster_default: Option<Mode>,
) {
    let mut index = settled("web");
    index.modes = Modes::new(cluster_default, Defaults::default());
    index.apply_namespace("shop", super::mode(mode));
    assert_eq!(index.plan(&checkout()), ServicePlan::Keep);
    index.apply_namespace("shop", Defaults::default());
    index.apply_workload(annotated("web", &json!({"trilby.dev/mode": mode})));
    assert_eq!(index.plan(&checkout()), ServicePlan::Keep);
}

/// Checks that the operator leaves the Service to the garbage collector, which keeps both the pods
/// and the Service after `kubectl delete --cascade=orphan`.
#[test]
fn keeps_service_while_its_owner_is_being_deleted() {
    let metadata = json!({
        "name": "web", "namespace": "shop", "uid": "web", "deletionTimestamp": "2026-01-01T00:00:00Z",
    });
    let deleted = ServiceWorkload::read(WorkloadKind::Deployment, &json!({"metadata": metadata}));
    let mut index = settled("web");
    index.apply_workload(deleted.unwrap());
    assert_eq!(index.plan(&checkout()), ServicePlan::Keep);
}
