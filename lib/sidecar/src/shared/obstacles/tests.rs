use expect_test::expect;
use rstest::rstest;
use serde_json::{Value, json};
use trilby_model::shared::{MODE, Mode};

use super::*;
use crate::{
    shared::{Choice, choose},
    testing::pod,
};

const RELAY: &str = "trilby.dev/relay";

fn defaults(annotations: &[(&str, &str)]) -> Defaults {
    let pairs = annotations.iter();
    Defaults::of_cluster(pairs.map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))).0
}

/// Returns the fields of the obstacles. The namespace sets `trilby.dev/relay` to `relay`.
fn fields(pod: &Value, relay: &str, components: &[Value]) -> Vec<String> {
    let components: Vec<_> = components
        .iter()
        .filter_map(ComponentProfile::read)
        .collect();
    let pod = PodProfile::read(pod, "shop");
    let namespace = defaults(&[(RELAY, relay)]);
    let found = obstacles(&pod, &namespace, &Defaults::default(), &components);
    found.into_iter().map(|obstacle| obstacle.field).collect()
}

fn component(type_: &str, settings: &[(&str, &str)]) -> Value {
    let items = settings.iter();
    let items: Vec<_> = items
        .map(|(name, value)| json!({"name": name, "value": value}))
        .collect();
    json!({"metadata": {"name": "bus"}, "spec": {"type": type_, "metadata": items}})
}

#[rstest]
#[case::plain(&[("app-port", "80")], "false", None)]
#[case::https(&[("app-port", "80"), ("app-protocol", "https")], "false", None)]
#[case::https_with_relay(&[("app-port", "80"), ("app-protocol", "https")], "true", None)]
#[case::socket(&[("unix-domain-socket-path", "/tmp")], "false", Some("dapr.io/unix-domain-socket-path"))]
#[case::socket_with_relay(&[("unix-domain-socket-path", "/tmp")], "true", None)]
#[case::pluggable(&[("pluggable-components", "store")], "true", Some("dapr.io/pluggable-components"))]
#[case::nothing_to_inject(&[("inject-pluggable-components", "true")], "true", None)]
#[case::no_app_id(&[("app-id", "")], "true", Some(APP_ID))]
fn finds_obstacles_in_annotations(
    #[case] annotations: &[(&str, &str)],
    #[case] relay: &str,
    #[case] expected: Option<&str>,
) {
    assert_eq!(fields(&pod(annotations), relay, &[]), expected.as_slice());
}

#[test]
fn app_cannot_use_the_port_of_the_relay() {
    let pod = pod(&[("app-port", &RELAY_PORT.to_string())]);
    assert_eq!(fields(&pod, "true", &[]), ["dapr.io/app-port"]);
    assert_eq!(fields(&pod, "false", &[]), [""; 0]);
}

#[rstest]
#[case("os", json!({"name": "windows"}), "spec.os.name")]
#[case("nodeSelector", json!({"kubernetes.io/os": "windows"}), "spec.nodeSelector")]
fn windows_pod_cannot_run_the_relay(#[case] key: &str, #[case] value: Value, #[case] field: &str) {
    let mut pod = pod(&[]);
    pod["spec"][key] = value;
    assert_eq!(fields(&pod, "true", &[]), [field]);
    pod["metadata"]["annotations"][RELAY] = "false".into();
    assert_eq!(fields(&pod, "true", &[]), [""; 0]);
}

#[rstest]
#[case::secret(json!({"name": "files", "secret": {"secretName": "s"}}), false)]
#[case::config_map(json!({"name": "files", "configMap": {"name": "c"}}), false)]
#[case::not_mounted(json!({"name": "other", "emptyDir": {}}), false)]
#[case::empty_dir(json!({"name": "files", "emptyDir": {}}), true)]
#[case::without_source(json!({"name": "files", "secret": null}), true)]
#[case::csi(json!({"name": "files", "csi": {"driver": "d"}}), true)]
fn daprd_can_mount_only_secrets_and_config_maps(
    #[case] volume: Value,
    #[case] is_obstacle: bool,
    #[values("volume-mounts", "volume-mounts-rw")] key: &str,
) {
    let mut pod = pod(&[(key, "files:/files")]);
    pod["spec"]["volumes"] = json!([volume]);
    let expected = is_obstacle.then(|| format!("dapr.io/{key}"));
    assert_eq!(fields(&pod, "true", &[]), expected.as_slice());
}

#[rstest]
#[case::pod_name("pubsub.redis", &[("consumerID", "cache-{podName}")], true)]
#[case::uuid("pubsub.rabbitmq", &[("consumerId", "{uuid}")], true)]
#[case::app_id("pubsub.redis", &[("consumerID", "{appID}")], false)]
#[case::client_id("pubsub.kafka", &[("clientID", "{podName}")], false)]
#[case::overridden("pubsub.kafka", &[("consumerID", "{uuid}"), ("consumerGroup", "g")], false)]
#[case::mqtt("bindings.mqtt3", &[("consumerID", "{uuid}")], false)]
#[case::binding("bindings.kafka", &[("consumerGroup", "{podName}")], true)]
#[case::output("bindings.kafka", &[("consumerGroup", "{podName}"), ("direction", "output")], false)]
#[case::publisher("pubsub.redis", &[("consumerID", "{uuid}"), ("subscriptionScopes", "a=t; app1=")], false)]
#[case::subscriber("pubsub.redis", &[("consumerID", "{uuid}"), ("subscriptionScopes", "a=;app1=t")], true)]
#[case::key_prefix("state.redis", &[("keyPrefix", "{podName}")], true)]
#[case::loopback("state.redis", &[("redisHost", "localhost:6379")], true)]
#[case::connection_string("state.postgresql", &[("connectionString", "user=u host=127.0.0.1")], true)]
#[case::similar_host("state.redis", &[("redisHost", "localhost.example.com:6379")], false)]
#[case::redirect("middleware.http.oauth2", &[("redirectURL", "http://localhost")], false)]
fn finds_obstacles_in_components(
    #[case] type_: &str,
    #[case] settings: &[(&str, &str)],
    #[case] is_obstacle: bool,
) {
    let mut component = component(type_, settings);
    let expected = is_obstacle.then(|| format!("spec.metadata[{:?}]", settings[0].0));
    let found = |component: &Value| fields(&pod(&[]), "true", std::slice::from_ref(component));
    assert_eq!(found(&component), expected.as_slice());
    component["scopes"] = json!(["other"]);
    assert_eq!(found(&component), [""; 0]);
}

#[test]
fn optional_component_may_fail_to_connect() {
    let mut component = component("state.redis", &[("redisHost", "localhost:6379")]);
    component["spec"]["ignoreErrors"] = true.into();
    assert_eq!(ComponentProfile::read(&component), None);
}

#[test]
fn pluggable_component_is_an_obstacle_for_pods_that_get_its_container() {
    let mut component = component("state.custom", &[]);
    component["metadata"]["annotations"] = json!({"dapr.io/component-container": "{}"});
    let components = [component];
    let injecting = pod(&[("inject-pluggable-components", "true")]);
    let found = fields(&injecting, "true", &components);
    assert_eq!(found, ["dapr.io/component-container"]);
    assert_eq!(fields(&pod(&[]), "true", &components), [""; 0]);
}

/// Returns the choice for the modes of the pod, the namespace and the cluster. An empty mode is not set.
fn chosen(modes: [&str; 3], consumer_id: &str) -> Choice {
    let mut pod = pod(&[]);
    if !modes[0].is_empty() {
        pod["metadata"]["annotations"][MODE] = modes[0].into();
    }
    let [_, namespace, cluster] = modes.map(|mode| match mode {
        "" => Defaults::default(),
        mode => defaults(&[(MODE, mode)]),
    });
    let bus = ComponentProfile::read(&component("pubsub.redis", &[("consumerID", consumer_id)]));
    choose(&PodProfile::read(&pod, "shop"), &namespace, &cluster, &bus)
}

#[rstest]
#[case::nothing(["", "", ""], Choice::Sidecar)]
#[case::cluster(["", "", "shared-deployment"], Choice::Shared(Mode::SharedDeployment))]
#[case::namespace(["", "shared-daemonset", "shared-deployment"], Choice::Shared(Mode::SharedDaemonSet))]
#[case::pod(["sidecar", "shared-daemonset", ""], Choice::Sidecar)]
#[case::invalid(["Shared", "sidecar", ""], Choice::Unknown("Shared".parse::<Mode>().unwrap_err()))]
fn most_specific_mode_takes_precedence(#[case] modes: [&str; 3], #[case] expected: Choice) {
    assert_eq!(chosen(modes, "fixed"), expected);
}

#[test]
fn refuses_a_named_mode_and_falls_back_from_a_default() {
    let Choice::Refused(refused) = chosen(["shared-deployment", "", ""], "{podName}") else {
        panic!("the pod must be refused")
    };
    expect![[r#"trilby.dev/mode: the pod cannot use the mode "shared-deployment"; set the mode to "sidecar", or remove each obstacle (1) spec.metadata["consumerID"] of Component "bus": {podName} gives each sidecar a copy of every message, but the pods of a shared instance would divide the messages; remove the placeholder, or remove the app from the Component's scopes"#]]
        .assert_eq(&refused.to_string());
    for (modes, origin) in [
        (["", "shared-deployment", ""], "namespace's"),
        (["", "", "shared-deployment"], "cluster's"),
    ] {
        let Choice::Fallback(unfit) = chosen(modes, "{podName}") else {
            panic!("the pod must get a sidecar")
        };
        assert!(unfit.to_string().contains(origin), "{unfit}");
    }
}
