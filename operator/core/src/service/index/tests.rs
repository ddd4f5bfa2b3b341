use json_patch::merge;
use rstest::rstest;
use serde_json::{Value, json};
use trilby_model::shared::Mode;

use super::*;

mod fallback;
mod old_pods;
mod restart;
mod sharing;

/// Builds a Deployment in the namespace `shop` with the given pod annotations and labels.
fn deployment(name: &str, created: &str, annotations: &Value, labels: &Value) -> ServiceWorkload {
    let object = json!({
        "metadata": {"name": name, "namespace": "shop", "uid": name, "creationTimestamp": created},
        "spec": {
            "selector": {"matchLabels": {"app": name}},
            "template": {"metadata": {"annotations": annotations, "labels": labels}},
        },
    });
    ServiceWorkload::read(WorkloadKind::Deployment, &object).unwrap()
}

/// Builds a Deployment of the app `checkout` with additional pod annotations.
fn annotated(name: &str, extra: &Value) -> ServiceWorkload {
    let mut annotations = json!({"dapr.io/enabled": "true", "dapr.io/app-id": "checkout"});
    merge(&mut annotations, extra);
    deployment(name, "2026-01-01T00:00:00Z", &annotations, &json!({}))
}

fn desired_for(extra: &Value) -> Service {
    alone(&annotated("web", extra), true).unwrap()
}

fn alone(primary: &ServiceWorkload, mtls: bool) -> Option<Service> {
    let others = Vec::new();
    App { primary, others }.service(mtls)
}

fn checkout() -> NamespacedName {
    NamespacedName::new("shop", "checkout-dapr")
}

fn keys() -> BTreeSet<NamespacedName> {
    BTreeSet::from([checkout()])
}

fn empty() -> ServiceIndex {
    ServiceIndex::new(true, Modes::new(Some(Mode::Sidecar), Defaults::default()))
}

fn mode(mode: &str) -> Defaults {
    Defaults::of_namespace([("trilby.dev/mode".to_owned(), mode.to_owned())]).0
}

/// Returns an index with a Deployment whose Service has been applied and observed.
fn settled(name: &str) -> ServiceIndex {
    let mut index = empty();
    index.apply_workload(annotated(name, &json!({})));
    let mut service = desired(&index);
    index.applied(checkout(), service.clone(), Some("1".to_owned()));
    service.metadata.uid = Some("service-uid".to_owned());
    service.metadata.resource_version = Some("1".to_owned());
    index.apply_service(service);
    index
}

/// Returns the Service that the index plans to apply. Panics on any other plan.
fn desired(index: &ServiceIndex) -> Service {
    match index.plan(&checkout()) {
        ServicePlan::Apply(service) => *service,
        plan => panic!("{plan:?}"),
    }
}

fn is_deleted(index: &ServiceIndex) -> bool {
    let expected = ServicePlan::Delete {
        uid: "service-uid".to_owned(),
        app_id: "checkout".to_owned(),
    };
    index.plan(&checkout()) == expected
}

#[test]
fn an_annotated_workload_gets_a_service() {
    let mut index = empty();
    let changed = index.apply_workload(annotated("web", &json!({})));
    assert_eq!(changed, keys());
    let expected = json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {
            "name": "checkout-dapr",
            "namespace": "shop",
            "labels": {"dapr.io/enabled": "true"},
            "annotations": {
                "dapr.io/app-id": "checkout",
                "prometheus.io/probe": "true",
                "prometheus.io/scrape": "true",
                "prometheus.io/port": "9090",
                "prometheus.io/path": "/",
            },
            "ownerReferences": [{
                "apiVersion": "apps/v1", "kind": "Deployment", "name": "web", "uid": "web",
                "controller": true, "blockOwnerDeletion": true,
            }],
        },
        "spec": {
            "clusterIP": "None",
            "selector": {"app": "web"},
            "ports": [
                {"name": "dapr-http", "protocol": "TCP", "port": 80, "targetPort": 3500, "appProtocol": "http"},
                {"name": "dapr-grpc", "protocol": "TCP", "port": 50001, "targetPort": 50001, "appProtocol": "grpc"},
                {"name": "dapr-internal", "protocol": "TCP", "port": 50002, "targetPort": 50002, "appProtocol": "tls"},
                {"name": "dapr-metrics", "protocol": "TCP", "port": 9090, "targetPort": 9090, "appProtocol": "http"},
            ],
        },
    });
    assert_eq!(serde_json::to_value(desired(&index)).unwrap(), expected);
}

#[rstest]
#[case(json!({"dapr.io/grpc-port": "51001"}), "dapr-grpc", 51001)]
#[case(json!({"dapr.io/grpc-port": "abc"}), "dapr-grpc", 50001)]
#[case(json!({"dapr.io/grpc-port": ""}), "dapr-grpc", 50001)]
#[case(json!({"dapr.io/internal-grpc-port": "51002"}), "dapr-internal", 51002)]
#[case(json!({"dapr.io/metrics-port": "9191", "dapr.io/enable-metrics": "false"}), "dapr-metrics", 9191)]
#[case(json!({"dapr.io/http-port": "3600"}), "dapr-http", 80)]
fn ports_follow_annotations(#[case] extra: Value, #[case] name: &str, #[case] expected: i32) {
    let ports = desired_for(&extra).spec.unwrap().ports.unwrap();
    let port = ports.iter().find(|port| port.name.as_deref() == Some(name));
    assert_eq!(port.unwrap().port, expected);
}

#[rstest]
#[case(json!({"dapr.io/sidecar-svc-annotations": " a = b , c=d=e,=f,g, dapr.io/app-id=x, a=z"}),
    &[("a", "b"), ("c", "d=e"), ("dapr.io/app-id", "checkout")])]
#[case(json!({"dapr.io/sidecar-svc-annotations": "prometheus.io/port=1, dapr.io/other=y"}),
    &[("dapr.io/other", "y"), ("prometheus.io/port", "9090")])]
#[case::not_reserved_without_metrics(
    json!({"dapr.io/enable-metrics": "no", "dapr.io/sidecar-svc-annotations": "prometheus.io/port=1"}),
    &[("dapr.io/app-id", "checkout"), ("prometheus.io/port", "1")]
)]
fn extra_annotations_never_override_defaults(
    #[case] extra: Value,
    #[case] expected: &[(&str, &str)],
) {
    let mut annotations = desired_for(&extra).metadata.annotations.unwrap();
    for (key, value) in expected {
        assert_eq!(annotations.remove(*key).as_deref(), Some(*value));
    }
    let is_scraped = annotations.contains_key("prometheus.io/scrape");
    assert_eq!(is_scraped, extra["dapr.io/enable-metrics"].is_null());
    assert!(annotations.keys().all(|key| !key.is_empty()));
}

#[test]
fn internal_port_is_plain_grpc_without_mtls() {
    let service = alone(&annotated("web", &json!({})), false);
    let ports = service.unwrap().spec.unwrap().ports.unwrap();
    assert_eq!(ports[2].app_protocol.as_deref(), Some("grpc"));
}

#[rstest]
#[case::longest(&"a".repeat(58), true)]
#[case(&"a".repeat(59), false)]
#[case("", false)]
#[case("Checkout", false)]
#[case("-checkout", false)]
#[case("check.out", false)]
fn app_id_must_form_a_valid_service_name(#[case] app_id: &str, #[case] is_valid: bool) {
    let workload = annotated("web", &json!({"dapr.io/app-id": app_id}));
    assert_eq!(workload.service_key().is_some(), is_valid);
    assert_eq!(workload.problem().is_none(), is_valid);
    if let Some(text) = workload.problem() {
        let start = format!("Deployment shop/web gets no Service: its app ID {app_id:?}");
        assert!(text.starts_with(&start), "{text}");
        assert_eq!(empty().apply_workload(workload), BTreeSet::new());
    }
}

#[test]
fn a_settled_service_is_kept() {
    let mut index = settled("web");
    assert_eq!(index.plan(&checkout()), ServicePlan::Keep);
    let same = annotated("web", &json!({"trilby.dev/mode": "sidecar"}));
    assert_eq!(index.apply_workload(same), keys());
    assert_eq!(index.plan(&checkout()), ServicePlan::Keep);
}

#[rstest]
#[case::changed_by_others(|index: &mut ServiceIndex| {
    let mut seen = index.services[&checkout()].clone();
    seen.metadata.resource_version = Some("2".to_owned());
    index.apply_service(seen);
})]
#[case::deleted(|index: &mut ServiceIndex| {
    let seen = index.services[&checkout()].clone();
    assert_eq!(index.delete_service(&seen), Some(checkout()));
})]
#[case::new_leader(|index: &mut ServiceIndex| index.applied.clear())]
fn reapplies_service_that_may_have_drifted(#[case] change: fn(&mut ServiceIndex)) {
    let mut index = settled("web");
    change(&mut index);
    desired(&index);
}

#[rstest]
#[case(json!({}), json!({}))]
#[case::disabled(json!({"dapr.io/enabled": "false", "dapr.io/app-id": "checkout"}), json!({}))]
#[case::other_app(json!({"dapr.io/enabled": "true", "dapr.io/app-id": "other"}), json!({}))]
#[case::instance(
    json!({"dapr.io/enabled": "true", "dapr.io/app-id": "checkout"}),
    json!({"trilby.dev/instance": "checkout"})
)]
fn deletes_service_that_owner_no_longer_needs(#[case] annotations: Value, #[case] labels: Value) {
    let workload = || deployment("web", "2026-01-01T00:00:00Z", &annotations, &labels);
    let mut index = settled("web");
    assert!(index.apply_workload(workload()).contains(&checkout()));
    assert!(is_deleted(&index));
    // A new leader reaches the same plan, regardless of the order in which the lists arrive.
    let seen = index.services.remove(&checkout()).unwrap();
    let mut index = empty();
    index.reset_services(vec![seen]);
    assert_eq!(index.plan(&checkout()), ServicePlan::Keep);
    index.reset_workloads(WorkloadKind::Deployment, vec![workload()]);
    assert!(index.keys().contains(&checkout()) && is_deleted(&index));
}

#[test]
fn leaves_orphaned_service_to_garbage_collector() {
    let mut index = settled("web");
    index.reset_workloads(WorkloadKind::StatefulSet, Vec::new());
    assert_eq!(index.workloads.len(), 1);
    index.reset_workloads(WorkloadKind::Deployment, Vec::new());
    assert_eq!(index.keys(), keys());
    assert_eq!(index.plan(&checkout()), ServicePlan::Keep);
    assert!(index.candidates.is_empty());
}

#[rstest]
#[case::unknown(json!({}), json!({}), 1)]
#[case::shared_instance(
    json!({"dapr.io/enabled": "true", "trilby.dev/instance": "checkout"}),
    json!({"dapr.io/app-id": "checkout"}),
    0
)]
fn keeps_service_not_managed_by_operator(
    #[case] labels: Value,
    #[case] annotations: Value,
    #[case] conflicts: usize,
) {
    let mut index = empty();
    index.apply_workload(annotated("web", &json!({})));
    let service = json!({"metadata": {
        "name": "checkout-dapr", "namespace": "shop", "labels": labels, "annotations": annotations,
    }});
    index.apply_service(serde_json::from_value(service).unwrap());
    assert_eq!(index.plan(&checkout()), ServicePlan::Keep);
    assert_eq!(index.warnings(&checkout()).len(), conflicts);
}

#[test]
fn a_workload_that_is_being_deleted_needs_no_service() {
    let metadata = json!({
        "name": "web", "namespace": "shop", "uid": "u", "deletionTimestamp": "2026-01-01T00:00:00Z",
    });
    let annotations = json!({"dapr.io/enabled": "true", "dapr.io/app-id": "checkout"});
    let spec = json!({"template": {"metadata": {"annotations": annotations}}});
    let object = json!({"metadata": metadata, "spec": spec});
    let workload = ServiceWorkload::read(WorkloadKind::StatefulSet, &object).unwrap();
    assert_eq!((workload.service_key(), workload.problem()), (None, None));
}

#[test]
fn keeps_services_of_running_sidecars_when_namespace_switches_to_shared_mode() {
    let mut index = settled("web");
    let shared = || mode("shared-deployment");
    assert_eq!(index.apply_namespace("other", shared()), BTreeSet::new());
    assert_eq!(index.apply_namespace("shop", shared()), keys());
    assert_eq!(index.apply_namespace("shop", shared()), BTreeSet::new());
    assert_eq!(index.plan(&checkout()), ServicePlan::Keep);
    index.reset_services(Vec::new());
    index.reset_namespaces(vec![("shop".to_owned(), shared())]);
    assert_eq!(index.plan(&checkout()), ServicePlan::Keep);
    index.reset_namespaces(Vec::new());
    assert!(matches!(index.plan(&checkout()), ServicePlan::Apply(_)));
}
