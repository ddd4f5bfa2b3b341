use k8s_openapi::api::core::v1::ResourceRequirements;
use rstest::rstest;
use serde_json::{Value, json};
use trilby_model::shared::RELAY;

use crate::{
    options::NATIVE,
    shared::binding::tests::{bound, shared},
    testing::{config, injected, inputs, pod},
};

fn names_in(list: &Value) -> Vec<&str> {
    let entries = list.as_array().into_iter().flatten();
    entries
        .map(|entry| entry["name"].as_str().unwrap())
        .collect()
}

/// Binds the pod, and checks that a second admission changes nothing.
fn with_relay(pod: &Value) -> Value {
    let (pod, _) = bound(pod);
    assert_eq!(bound(&pod).0, pod, "the second admission");
    pod
}

fn relay(pod: &Value) -> Value {
    let spec = &with_relay(pod)["spec"];
    let lists = [&spec["containers"], &spec["initContainers"]];
    let mut containers = lists.into_iter().filter_map(Value::as_array).flatten();
    let relay = containers.find(|container| container["name"] == RELAY);
    relay.unwrap().clone()
}

fn args(pod: &Value) -> Vec<String> {
    serde_json::from_value(relay(pod)["args"].clone()).unwrap()
}

#[rstest]
#[case::defaults(&[])]
#[case::grpc(&[("app-protocol", "grpcs"), ("app-port", "3000"), ("grpc-port", "4000")])]
#[case::tokens(&[("api-token-secret", "api"), ("app-token-secret", "app")])]
#[case::sockets(&[("unix-domain-socket-path", "/tmp")])]
fn app_sees_what_it_would_see_with_a_sidecar(#[case] settings: &[(&str, &str)]) {
    let mut pod = pod(settings);
    pod["metadata"]["ownerReferences"] = json!([{"kind": "ReplicaSet", "controller": true}]);
    let with_sidecar = injected(&pod, &config(), &inputs(), &[]);
    pod["metadata"]["annotations"]["trilby.dev/mode"] = json!("shared-deployment");
    let app = &with_relay(&pod)["spec"]["containers"][0];
    for field in ["env", "volumeMounts", "ports"] {
        assert_eq!(app[field], with_sidecar.container("main")[field], "{field}");
    }
}

/// Returns a pod with a controller of this kind, or without one if the kind is empty.
fn owned_by(kind: &str, annotations: &[(&str, &str)], spec: &Value) -> Value {
    let mut pod = shared(annotations);
    json_patch::merge(&mut pod["spec"], spec);
    pod["metadata"]["ownerReferences"] = json!([{"kind": kind, "controller": !kind.is_empty()}]);
    pod
}

#[rstest]
#[case::default(json!({}), "--exit-delay=34s")]
#[case::short(json!({"terminationGracePeriodSeconds": 10}), "--exit-delay=14s")]
#[case::without_delay(json!({"terminationGracePeriodSeconds": 3}), "--exit-delay=2s")]
#[case::none(json!({"terminationGracePeriodSeconds": 0}), "--exit-delay=0s")]
fn regular_relay_serves_until_the_grace_period_ends(#[case] spec: Value, #[case] expected: &str) {
    let args = args(&owned_by("ReplicaSet", &[], &spec));
    assert!(args.contains(&expected.to_owned()), "{args:?}");
}

#[rstest]
#[case::default("ReplicaSet", &[], json!({}), false)]
#[case::job("Job", &[], json!({"restartPolicy": "Never"}), true)]
#[case::job_that_refuses("Job", &[(NATIVE, "false")], json!({"restartPolicy": "OnFailure"}), true)]
#[case::annotated("ReplicaSet", &[(NATIVE, "true")], json!({}), true)]
#[case::init_container("ReplicaSet", &[], json!({"initContainers": [{"name": "migrate"}]}), true)]
#[case::stateful_set("StatefulSet", &[], json!({}), true)]
#[case::stateful_set_that_refuses("StatefulSet", &[(NATIVE, "false")], json!({}), false)]
#[case::daemon_set("DaemonSet", &[], json!({}), true)]
#[case::bare("", &[], json!({}), true)]
#[case::long_grace_period("ReplicaSet", &[], json!({"terminationGracePeriodSeconds": 31}), true)]
fn relay_is_a_native_sidecar_only_where_the_pod_needs_one(
    #[case] controller: &str,
    #[case] annotations: &[(&str, &str)],
    #[case] spec: Value,
    #[case] is_native: bool,
) {
    let pod = owned_by(controller, annotations, &spec);
    let delays_exit = args(&pod).iter().any(|arg| arg.starts_with("--exit-delay"));
    assert_eq!(delays_exit, !is_native);
    let spec = &with_relay(&pod)["spec"];
    let containers = &spec["containers"];
    if is_native {
        assert_eq!(spec["initContainers"][0]["name"], RELAY);
        assert_eq!(spec["initContainers"][0]["restartPolicy"], "Always");
        assert_eq!(names_in(&containers[0]["ports"]), ["trilby-mtls"]);
    } else {
        assert_eq!(names_in(containers), ["main", RELAY]);
        assert!(containers[1]["restartPolicy"].is_null());
        assert_eq!(names_in(&containers[1]["ports"]), ["trilby-mtls"]);
    }
}

#[rstest]
#[case::on("true", true, 0)]
#[case::off("false", false, 0)]
#[case::unknown("never", true, 1)]
fn only_a_clear_no_turns_encryption_off(
    #[case] value: &str,
    #[case] has_relay: bool,
    #[case] warned: usize,
) {
    let (pod, warnings) = bound(&owned_by(
        "ReplicaSet",
        &[("trilby.dev/relay", value)],
        &json!({}),
    ));
    let containers = names_in(&pod["spec"]["containers"]);
    assert_eq!(containers.contains(&RELAY), has_relay);
    assert_eq!(warnings.len(), warned, "{warnings:?}");
}

#[test]
fn relay_gets_the_settings_of_the_channel_to_the_app() {
    let args = args(&shared(&[
        ("dapr.io/app-port", "3000"),
        ("dapr.io/app-protocol", "https"),
        ("dapr.io/app-channel-address", "legacy.example"),
        ("dapr.io/app-max-concurrency", "2"),
        ("dapr.io/read-buffer-size", "64Ki"),
        ("dapr.io/unix-domain-socket-path", "/tmp"),
        ("trilby.dev/api-tls-secret", "for-other-clients"),
    ]));
    let expected = [
        "--instance=app1-shared.$(NAMESPACE).svc.cluster.local.",
        "--app-port=3000",
        "--app-tls=true",
        "--app-host=legacy.example",
        "--app-max-concurrency=2",
        "--read-buffer-size=65536",
        "--socket-prefix=/var/run/dapr-sockets/dapr-app1",
    ];
    for argument in expected {
        assert!(args.contains(&argument.to_owned()), "{argument}: {args:?}");
    }
}

#[test]
fn relay_gets_only_the_tokens_that_the_user_has_set() {
    assert_eq!(names_in(&relay(&shared(&[]))["env"]), ["NAMESPACE"]);
    let env = &relay(&shared(&[("dapr.io/api-token-secret", "own")]))["env"];
    assert_eq!(names_in(env), ["NAMESPACE", "DAPR_API_TOKEN"]);
    assert_eq!(env[1]["valueFrom"]["secretKeyRef"]["name"], "own");
}

#[rstest]
#[case::root(0, json!(65532))]
#[case::other(1000, Value::Null)]
fn relay_does_not_inherit_root(#[case] user: i64, #[case] expected: Value) {
    let mut pod = shared(&[]);
    pod["spec"]["securityContext"] = json!({"runAsUser": user});
    assert_eq!(relay(&pod)["securityContext"]["runAsUser"], expected);
}

#[rstest]
#[case::not_those_of_the_sidecar(
    &[("dapr.io/sidecar-memory-request", "250Mi"), ("dapr.io/sidecar-cpu-limit", "1")],
    json!({}),
    json!({"requests": {"cpu": "5m", "memory": "8Mi"}})
)]
#[case::limited_app(
    &[],
    json!({"requests": {"memory": "1Gi"}, "limits": {"memory": "1Gi"}}),
    json!({"requests": {"cpu": "5m", "memory": "8Mi"}, "limits": {"memory": "128Mi"}})
)]
#[case::guaranteed_app(
    &[],
    json!({"requests": {"cpu": "1", "memory": "1Gi"}, "limits": {"cpu": "1", "memory": "1Gi"}}),
    json!({"requests": {"cpu": "250m", "memory": "128Mi"}, "limits": {"cpu": "250m", "memory": "128Mi"}})
)]
#[case::annotated(
    &[("trilby.dev/relay-memory-request", "100Mi")],
    json!({"limits": {"memory": "1Gi"}}),
    json!({"requests": {"cpu": "5m", "memory": "100Mi"}})
)]
fn relay_has_its_own_small_resources(
    #[case] annotations: &[(&str, &str)],
    #[case] of_app: Value,
    #[case] expected: Value,
) {
    let mut pod = shared(annotations);
    pod["spec"]["containers"][0]["resources"] = of_app;
    assert_eq!(relay(&pod)["resources"], expected);
}

#[rstest]
#[case::minimum(json!({"min": {"cpu": "50m", "memory": "256Mi"}}), ["50m", "256Mi"], ["250m", "256Mi"])]
#[case::maximum(json!({"max": {"cpu": "100m", "memory": "64Mi"}}), ["5m", "8Mi"], ["100m", "64Mi"])]
#[case::ratio(json!({"maxLimitRequestRatio": {"cpu": "4", "memory": "2"}}), ["63m", "64Mi"], ["250m", "128Mi"])]
#[case::whole_pod(json!({"type": "Pod", "min": {"memory": "1Gi"}}), ["5m", "8Mi"], ["250m", "128Mi"])]
fn default_resources_fit_a_limit_range(
    #[case] bounds: Value,
    #[case] requests: [&str; 2],
    #[case] limits: [&str; 2],
) {
    let mut item = json!({"type": "Container"});
    json_patch::merge(&mut item, &bounds);
    let rules = super::ResourceRules::of_limit_range(&json!({"spec": {"limits": [item]}}));
    let app = json!({"resources": {"limits": {"cpu": "1", "memory": "1Gi"}}});
    let pod = serde_json::from_str(&json!({"spec": {"containers": [app]}}).to_string()).unwrap();
    let resources = super::resources::of_relay(&pod, &ResourceRequirements::default(), &rules);
    let [requests, limits] =
        [requests, limits].map(|[cpu, memory]| json!({"cpu": cpu, "memory": memory}));
    assert_eq!(
        json!(resources),
        json!({"requests": requests, "limits": limits})
    );
}
