use rstest::rstest;
use serde_json::{Value, json};

use super::*;
use crate::fixtures::{add_endpoints, at, instance, key, planned, shared};
use crate::{Action, ObjectKind, Outcome, Registry, WatchedKind, decide};

const NOW: i64 = 1_000_000;

/// Returns an app with this number of ready pods, whose instance has `replicas` derived replicas.
fn app(pods: u32, replicas: u32) -> Registry {
    let mut registry = Registry::default();
    let mut workload = shared("web", 10);
    workload.replicas = pods;
    registry.apply_workload(workload);
    add_endpoints(&mut registry, "checkout-shared-app", [pods as usize, 0]);
    set_instance(&mut registry, replicas, None);
    registry
}

fn set_instance(registry: &mut Registry, replicas: u32, surplus_since: Option<i64>) {
    let mut object = json!(instance(&json!({"replicas": replicas})));
    object["metadata"]["annotations"] =
        json!({"trilby.dev/derived-replicas": replicas.to_string()});
    object["status"] = json!({"surplusSince": surplus_since.map(|time| at(time).to_string())});
    registry.apply(WatchedKind::Instances, &object);
}

fn metadata(name: &str) -> Value {
    let labels = json!({"trilby.dev/instance": "checkout", "kubernetes.io/service-name": name});
    json!({"name": name, "namespace": "shop", "uid": name, "labels": labels})
}

fn add_component(registry: &mut Registry, type_: &str, settings: &Value) {
    let spec = json!({"type": type_, "metadata": settings});
    let component = json!({"metadata": metadata("bus"), "spec": spec});
    registry.apply(WatchedKind::Components, &component);
}

fn set_size(registry: &mut Registry, size: u32) {
    let annotations = json!({"trilby.dev/replica-size": size.to_string()});
    let spec = json!({"template": {"metadata": {"annotations": annotations}}});
    let deployment = json!({"metadata": metadata("checkout-shared"), "spec": spec});
    registry.apply(WatchedKind::Objects(ObjectKind::Deployment), &deployment);
}

/// Makes each of two replicas send this report.
fn report(registry: &mut Registry, report: &Value) {
    let endpoints = ["a", "b"].map(|pod| json!({"addresses": [], "targetRef": {"name": pod}}));
    let slice = json!({
        "metadata": metadata("checkout-shared"), "addressType": "IPv4", "endpoints": endpoints,
    });
    registry.apply(WatchedKind::EndpointSlices, &slice);
    let data = json!({"a": report.to_string(), "b": report.to_string()});
    let usage = json!({"metadata": metadata("checkout-shared-usage"), "data": data});
    registry.apply(WatchedKind::Objects(ObjectKind::ConfigMap), &usage);
}

fn scaling(registry: &Registry) -> Scaling {
    planned(decide(registry, &key(), at(NOW))).scaling
}

#[rstest]
#[case(0, None)]
#[case(1, None)]
#[case(2, Some(2))]
#[case(32, Some(2))]
#[case(33, Some(3))]
fn replicas_follow_the_pods(#[case] pods: u32, #[case] expected: Option<i32>) {
    let actions = decide(&app(pods, 1), &key(), at(NOW)).actions;
    let written = actions.iter().find_map(|action| match action {
        Action::Scale { patch, .. } => Some(patch["spec"]["replicas"].clone()),
        _ => None,
    });
    assert_eq!(written, expected.map(Value::from));
}

#[rstest]
#[case::surge(["old", "new"], None)]
#[case::two_pods(["old", "old"], Some(2))]
fn only_pods_of_one_revision_count(#[case] revisions: [&str; 2], #[case] expected: Option<i32>) {
    let mut registry = app(1, 1);
    for (name, revision) in ["a", "b"].into_iter().zip(revisions) {
        let pod = json!({"metadata": {
            "name": name, "namespace": "shop", "creationTimestamp": at(0).to_string(),
            "labels": {"trilby.dev/bound-to": "checkout", "pod-template-hash": revision},
        }});
        registry.apply(WatchedKind::Pods, &pod);
    }
    assert_eq!(scaling(&registry).change, expected);
}

#[rstest]
#[case::light(json!({"callsPerSecond": 1_500}), None)]
#[case::rate(json!({"callsPerSecond": 3_500}), Some(4))]
#[case::slow_calls(json!({"inFlight": 700}), Some(3))]
#[case::no_more_than_sidecars(json!({"callsPerSecond": 90_000}), Some(6))]
fn replicas_follow_the_load(#[case] load: Value, #[case] expected: Option<i32>) {
    let mut registry = app(6, 2);
    report(&mut registry, &json!({"load": load}));
    assert_eq!(scaling(&registry).change, expected);
}

#[test]
fn limits_of_a_sidecar_add_replicas_or_are_reported() {
    let mut registry = app(6, 2);
    let annotations = json!({
        "dapr.io/sidecar-cpu-limit": "250m", "dapr.io/sidecar-memory-limit": "100Mi",
        "dapr.io/config": "flows",
    });
    let mut workload = shared("web", 10);
    workload.replicas = 6;
    workload.settings = serde_json::from_value(annotations).unwrap();
    registry.apply_workload(workload);
    let spec = json!({"workflow": {"maxConcurrentActivityInvocations": 5}});
    let configuration = json!({"metadata": metadata("flows"), "spec": spec});
    registry.apply(WatchedKind::Configurations, &configuration);
    report(&mut registry, &json!({"load": {"callsPerSecond": 700}}));
    let scaling = scaling(&registry);
    assert_eq!(scaling.change, Some(3));
    let [workflows, memory] = &scaling.limitations[..] else {
        panic!("{scaling:?}");
    };
    assert!(workflows.ends_with("globalMaxConcurrentActivityInvocations: 30"));
    assert!(memory.ends_with("200Mi"), "{memory}");
}

#[test]
fn instance_shrinks_after_a_delay() {
    let mut registry = app(1, 3);
    let decision = decide(&registry, &key(), at(NOW));
    assert_eq!(decision.requeue_after, Some(SHRINK_DELAY));
    let plan = planned(decision);
    assert_eq!(plan.scaling.change, None);
    let status = plan.status(&Outcome::default(), at(NOW));
    assert_eq!(status.surplus_since.unwrap().0, at(NOW));

    set_instance(&mut registry, 3, Some(NOW - 299));
    assert_eq!(scaling(&registry).change, None);
    set_instance(&mut registry, 3, Some(NOW - 300));
    let shrunk = scaling(&registry);
    assert_eq!((shrunk.change, shrunk.surplus_since), (Some(1), None));
}

#[test]
fn single_pod_gets_its_ordered_events_from_one_replica_at_once() {
    let mut registry = app(1, 2);
    let settings = json!([{"name": "concurrency", "value": 1}]);
    add_component(&mut registry, "pubsub.redis", &settings);
    assert_eq!(scaling(&registry).change, Some(1));
}

#[rstest]
#[case::chosen(json!({"replicas": 5}), None)]
#[case::stopped(json!({"replicas": 0}), None)]
#[case::autoscaler(json!({"replicas": 1, "autoscaling": {"max": 4}}), None)]
#[case::autoscaler_needs_the_field(json!({"replicas": null, "autoscaling": {"max": 4}}), Some(1))]
#[case::daemon_set(json!({"strategy": "DaemonSet", "replicas": 1}), None)]
#[case::removed(json!({"replicas": null}), Some(3))]
fn other_ways_to_scale_take_precedence(#[case] spec: Value, #[case] expected: Option<i32>) {
    let mut registry = app(40, 1);
    registry.apply_instance(instance(&spec));
    assert_eq!(scaling(&registry).change, expected);
}

#[test]
fn in_memory_store_keeps_one_replica_and_is_reported() {
    let mut registry = app(6, 2);
    add_component(&mut registry, "state.in-memory", &json!([]));
    let plan = planned(decide(&registry, &key(), at(NOW)));
    assert_eq!(plan.scaling.change, Some(1));
    let conditions = plan.status(&Outcome::default(), at(NOW)).conditions;
    let limited = conditions.unwrap().pop().unwrap();
    assert_eq!(limited.type_, "Limited");
    assert!(
        limited
            .message
            .contains("one replica, because Component \"bus\"")
    );
}

#[test]
fn replicas_that_a_user_sets_are_reported_if_they_split_data() {
    let mut registry = app(6, 1);
    registry.apply_instance(instance(&json!({"replicas": 3})));
    add_component(&mut registry, "state.in-memory", &json!([]));
    let scaling = scaling(&registry);
    assert_eq!((scaling.replicas, scaling.change), (3, None));
    let expected = "the instance must have one replica instead of 3, because Component \"bus\"";
    assert!(scaling.limitations[0].starts_with(expected), "{scaling:?}");
}

#[rstest]
#[case::grows_ahead_of_starting_pods(30, 9, 4, None, 16)]
#[case::never_far_ahead(30, 3, 1, None, 4)]
#[case::most_pods_have_failed(30, 3, 16, None, 4)]
#[case::no_pod_runs(30, 0, 16, None, 16)]
#[case::waits_for_a_running_pod(30, 2, 1, None, 1)]
#[case::keeps_its_size_for_a_while(16, 16, 16, Some(NOW - 299), 16)]
#[case::shrinks_later(16, 16, 16, Some(NOW - 300), 8)]
#[case::shrinks_at_once_if_events_would_queue(2, 2, 16, None, 1)]
#[case::ignores_pods_that_never_start(30, 4, 16, Some(NOW - 300), 2)]
fn size_follows_the_pods(
    #[case] pods: u32,
    #[case] ready: usize,
    #[case] size: u32,
    #[case] surplus_since: Option<i64>,
    #[case] expected: u32,
) {
    let mut registry = app(pods, 2);
    add_endpoints(&mut registry, "checkout-shared-app", [ready, 0]);
    set_instance(&mut registry, 2, surplus_since);
    add_component(&mut registry, "pubsub.redis", &json!([]));
    set_size(&mut registry, size);
    let scaling = scaling(&registry);
    assert_eq!(scaling.size.sidecars(), expected);
    assert_eq!(scaling.limitations, [""; 0]);
}

#[test]
fn objects_carry_the_size_and_the_limit_of_one_pod() {
    let mut registry = app(30, 2);
    add_component(&mut registry, "pubsub.redis", &json!([]));
    let decision = decide(&registry, &key(), at(NOW));
    let inputs = decision.inputs.clone();
    let plan = planned(decision);
    let objects = crate::objects(&plan, crate::fixtures::template(&plan), &inputs).unwrap();
    let body = |kind| {
        &objects
            .iter()
            .find(|object| object.key.kind == kind)
            .unwrap()
            .body
    };
    let template = &body(ObjectKind::Deployment)["spec"]["template"];
    assert_eq!(
        template["metadata"]["annotations"]["trilby.dev/replica-size"],
        "16"
    );
    let args = template["spec"]["containers"][0]["args"].to_string();
    assert!(
        args.contains("dapr-api.dapr-system.svc.cluster.local:0000443"),
        "{args}"
    );
    assert_eq!(
        body(ObjectKind::Lease)["metadata"]["annotations"]["trilby.dev/event-limits"],
        r#"{"bus":{"events":10,"isPerTopic":false,"route":null}}"#
    );
}

#[test]
fn app_without_limits_never_has_its_replicas_replaced() {
    assert_eq!(scaling(&app(30, 2)).size, ReplicaSize::ONE);
}

#[test]
fn app_without_a_port_gets_larger_replicas_once_it_subscribes() {
    let mut registry = app(6, 2);
    let mut workload = shared("web", 10);
    workload.replicas = 6;
    workload.settings.remove("dapr.io/app-port");
    registry.apply_workload(workload);
    for name in 0..6 {
        let pod = json!({"metadata": {
            "name": name.to_string(), "namespace": "shop", "creationTimestamp": at(0).to_string(),
            "labels": {"trilby.dev/bound-to": "checkout"},
        }});
        registry.apply(WatchedKind::Pods, &pod);
    }
    add_component(&mut registry, "pubsub.redis", &json!([]));
    assert_eq!(scaling(&registry).size, ReplicaSize::ONE);
    let problems = [trilby_model::shared::Problem::MessageStream];
    report(&mut registry, &json!({"problems": problems}));
    let decision = decide(&registry, &key(), at(NOW));
    assert_eq!(decision.inputs.event_limits.0["bus"].events.get(), 10);
    let scaling = planned(decision).scaling;
    assert_eq!(scaling.size.sidecars(), 4);
    assert_eq!(scaling.limitations, [""; 0]);
}

#[rstest]
#[case("Deployment", true)]
#[case("DaemonSet", false)]
fn only_a_daemon_set_prefers_nearby_pods(#[case] strategy: &str, #[case] ignores_node: bool) {
    let plan = crate::fixtures::plan(&json!({"strategy": strategy}));
    let args = plan.instance("proxy").proxy_args;
    assert_eq!(args.contains(&"--node-name=".to_owned()), ignores_node);
}

#[rstest]
#[case::any_block(json!(null), false, None)]
#[case::no_workflows(json!(["state"]), false, Some(2))]
#[case::clustered(json!(null), true, Some(2))]
fn workers_behind_a_gateway_keep_one_replica(
    #[case] blocks: Value,
    #[case] is_clustered: bool,
    #[case] expected: Option<i32>,
) {
    let mut registry = app(6, 1);
    registry.settings.gateway = Some(crate::Gateway {
        name: "edge".into(),
        namespace: "edge".into(),
        section_name: String::new(),
        hostname: "{appId}.{namespace}.example.com".into(),
        port: 443,
    });
    let mut workload = shared("web", 10);
    workload.replicas = 6;
    workload
        .settings
        .insert("dapr.io/config".into(), "flows".into());
    registry.apply_workload(workload);
    let features = json!([{"name": "WorkflowsClusteredDeployment", "enabled": is_clustered}]);
    let configuration = json!({"metadata": metadata("flows"), "spec": {"features": features}});
    registry.apply(WatchedKind::Configurations, &configuration);
    let spec = json!({"appId": "checkout", "buildingBlocks": blocks});
    let mut api_key = json!({"metadata": metadata("ci"), "spec": spec});
    api_key["metadata"]["creationTimestamp"] = at(NOW).to_string().into();
    registry.apply(WatchedKind::ApiKeys, &api_key);
    assert_eq!(scaling(&registry).change, expected);
}
