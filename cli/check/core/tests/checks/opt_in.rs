//! Tests that opt-in features are recommended only where they help.

use rstest::rstest;
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::{APP, BROKER, INJECTOR, OPERATOR, POD, annotation};

fn version(version: &str) -> Value {
    json!({"metadata": {"labels": {"app.kubernetes.io/version": version}}})
}

fn pod_spec(spec: &Value) -> Value {
    json!({"spec": {"template": {"spec": spec}}})
}

fn container(fields: &Value) -> Value {
    pod_spec(&json!({"containers": [fields]}))
}

/// Checks that `cluster` has only the finding `reason`, and that a patch removes that finding.
fn assert_removed_by(mut cluster: Cluster, reason: &str, at: &str, patch: &Value) {
    assert_eq!(cluster.names(), [reason].into());
    cluster.patch(at, patch);
    assert!(!cluster.names().contains(reason));
}

#[rstest]
#[case::dapr(INJECTOR, version("1.18.2"))]
#[case::set_in_the_chart(INJECTOR, container(&json!({"env": [{"name": "SHUTDOWN_DELAY_SECONDS", "value": "0"}]})))]
#[case::set_on_the_namespace("Namespace shop",
    json!({"metadata": {"annotations": {"trilby.dev/shutdown-delay-seconds": "25"}}}))]
#[case::shared_instance("Namespace shop",
    json!({"metadata": {"annotations": {"trilby.dev/mode": "shared-deployment"}}}))]
#[case::receives_no_calls(APP, annotation("app-port", ""))]
#[case::native_sidecar(APP, annotation("enable-native-sidecar", "true"))]
#[case::daprd_blocks(APP, annotation("block-shutdown-duration", "5s"))]
#[case::short_grace_period(APP, pod_spec(&json!({"terminationGracePeriodSeconds": 10})))]
#[case::recreate(APP, json!({"spec": {"strategy": {"type": "Recreate"}}}))]
#[case::no_surge(APP, json!({"spec": {"strategy": {"rollingUpdate": {"maxSurge": 0}}}}))]
fn shutdown_delay_is_recommended_unless(#[case] at: &str, #[case] patch: Value) {
    let mut cluster = Cluster::healthy();
    cluster.patch(INJECTOR, &version("1.18.12-trilby.2"));
    assert_removed_by(cluster, "NoShutdownDelay", at, &patch);
}

#[rstest]
#[case::declined(INJECTOR, container(&json!({"env": [{"name": "SHUTDOWN_DELAY_SECONDS", "value": "0"}]})))]
#[case::native_sidecar(APP, annotation("enable-native-sidecar", "true"))]
#[case::daprd_blocks(APP, annotation("block-shutdown-duration", "5s"))]
fn hook_that_disables_the_delay_is_reported_unless(#[case] at: &str, #[case] patch: Value) {
    let mut cluster = Cluster::healthy();
    cluster.patch(INJECTOR, &version("1.18.12-trilby.2"));
    let delay = json!({"env": [{"name": "SHUTDOWN_DELAY_SECONDS", "value": "25"}]});
    cluster.patch(INJECTOR, &container(&delay));
    assert!(!cluster.names().contains("NoShutdownDelay"));
    let hook = json!({"name": "checkout", "lifecycle": {"preStop": {"sleep": {"seconds": 5}}}});
    cluster.patch(APP, &container(&hook));
    assert!(cluster.names().contains("NoShutdownDelay"));
    cluster.patch(at, &patch);
    assert!(!cluster.names().contains("NoShutdownDelay"));
}

#[rstest]
#[case::dapr(OPERATOR, version("1.18.2"))]
#[case::enabled(OPERATOR, container(&json!({"args": ["--enable-canary"]})))]
#[case::one_replica(POD, Value::Null)]
#[case::no_component(BROKER, json!({"scopes": ["other"]}))]
fn canary_is_recommended_unless(#[case] at: &str, #[case] patch: Value) {
    let mut cluster = Cluster::healthy();
    let mut second = cluster.get(POD);
    second["metadata"]["name"] = "checkout-5d4-y".into();
    cluster.patch("Pod shop/checkout-5d4-y", &second);
    assert_removed_by(cluster, "CanaryDisabled", at, &patch);
}
