use rstest::rstest;
use serde_json::{Value, json};

use super::*;
use crate::{
    Defaults, InjectionPlan, Native,
    testing::{Injected, admitted, config, injected, inputs, pod},
};

fn inject(pod: &Value) -> Injected {
    injected(pod, &config(), &inputs(), &[])
}

fn paths(injected: &Injected) -> Vec<&str> {
    let operations = injected.patch.as_array().unwrap();
    assert!(operations.iter().all(|operation| operation["op"] == "add"));
    operations
        .iter()
        .map(|operation| operation["path"].as_str().unwrap())
        .collect()
}

const METADATA: [&str; 4] = [
    "/metadata/labels/dapr.io~1sidecar-injected",
    "/metadata/labels/dapr.io~1app-id",
    "/metadata/labels/dapr.io~1metrics-enabled",
    "/metadata/annotations/trilby.dev~1chosen-sidecar-image",
];

#[test]
fn builds_the_documented_patch() {
    let injected = inject(&pod(&[]));
    let mut expected = vec!["/spec/containers/-"];
    expected.extend(METADATA);
    expected.push("/spec/containers/0/env");
    assert_eq!(paths(&injected), expected);
    assert_eq!(
        injected.container("main")["env"],
        json!([{"name": "DAPR_HTTP_PORT", "value": "3500"},
            {"name": "DAPR_GRPC_PORT", "value": "50001"}, {"name": "APP_PROTOCOL", "value": "http"}])
    );
    assert_eq!(
        injected.pod["metadata"]["labels"],
        json!({"l": "1", "dapr.io/sidecar-injected": "true", "dapr.io/app-id": "app1",
            "dapr.io/metrics-enabled": "true"})
    );
}

#[rstest]
#[case(json!(null))]
#[case(json!([]))]
fn creates_missing_lists_before_appending(#[case] nothing: Value) {
    let mut pod = pod(&[
        ("enable-native-sidecar", "true"),
        ("unix-domain-socket-path", "/s"),
    ]);
    pod["metadata"]["labels"] = if nothing.is_null() {
        json!(null)
    } else {
        json!({})
    };
    for list in ["containers", "initContainers", "volumes"] {
        pod["spec"][list] = nothing.clone();
    }
    let injected = inject(&pod);
    let mut expected = vec![
        "/spec/containers",
        "/metadata/labels",
        "/spec/initContainers",
        "/spec/volumes",
        "/spec/initContainers/-",
    ];
    expected.extend(METADATA);
    assert_eq!(paths(&injected), expected);
    assert_eq!(
        injected.pod["spec"]["initContainers"][0]["restartPolicy"],
        "Always"
    );
}

#[test]
fn adds_the_identity_token_volume() {
    let mut pod = pod(&[]);
    pod["spec"]["volumes"] = json!([{"name": "own"}]);
    let inputs = InjectionInputs {
        identity_token: true,
        ..inputs()
    };
    let injected = injected(&pod, &config(), &inputs, &[]);
    assert_eq!(
        injected.patch[0],
        json!({"op": "add", "path": "/spec/volumes/-", "value": {"name": "dapr-identity-token",
            "projected": {"defaultMode": 420, "sources": [{"serviceAccountToken": {
                "audience": "spiffe://cluster.local/ns/dapr-system/dapr-sentry",
                "expirationSeconds": 7200, "path": "token"}}]}}})
    );
    assert_eq!(
        injected.container("daprd")["volumeMounts"],
        json!([{"name": "dapr-identity-token", "readOnly": true,
            "mountPath": "/var/run/secrets/dapr.io/sentrytoken"}])
    );
}

#[test]
fn reuses_existing_volume_with_the_same_name() {
    let mut pod = pod(&[("unix-domain-socket-path", "/s")]);
    pod["spec"]["volumes"] = json!([{"name": "dapr-unix-domain-socket", "hostPath": {}}]);
    let injected = inject(&pod);
    assert!(
        paths(&injected)
            .iter()
            .all(|path| !path.starts_with("/spec/volumes"))
    );
    let mount = json!([{"name": "dapr-unix-domain-socket", "mountPath": "/var/run/dapr-sockets"}]);
    assert_eq!(injected.container("daprd")["volumeMounts"], mount);
}

#[test]
fn keeps_existing_app_variables() {
    let mut pod = pod(&[("app-protocol", "ftp")]);
    pod["spec"]["containers"][0]["env"] = json!([{"name": "DAPR_HTTP_PORT", "value": "1"}]);
    let injected = inject(&pod);
    assert_eq!(
        injected.container("main")["env"],
        json!([{"name": "DAPR_HTTP_PORT", "value": "1"}, {"name": "DAPR_GRPC_PORT", "value": "50001"}])
    );
}

#[rstest]
#[case::none(json!(null), Some(json!([{"name": "dapr-unix-domain-socket", "mountPath": "/s"}])))]
#[case::other(json!([{"name": "v", "mountPath": "/v"}]),
    Some(json!([{"name": "v", "mountPath": "/v"}, {"name": "dapr-unix-domain-socket", "mountPath": "/s"}])))]
#[case::same_path(json!([{"name": "v", "mountPath": "/s"}]), None)]
#[case::same_name(json!([{"name": "dapr-unix-domain-socket", "mountPath": "/t"}]), None)]
fn mounts_the_socket_into_apps(#[case] own: Value, #[case] expected: Option<Value>) {
    let mut pod = pod(&[("unix-domain-socket-path", "/s")]);
    pod["spec"]["containers"][0]["volumeMounts"] = own.clone();
    let injected = inject(&pod);
    assert_eq!(
        injected.container("main")["volumeMounts"],
        expected.unwrap_or(own)
    );
}

#[test]
fn mounts_volumes_of_the_pod_in_order() {
    let mut pod = pod(&[
        ("volume-mounts", "a:/a,gone:/gone"),
        ("volume-mounts-rw", "b:/b"),
        ("unix-domain-socket-path", "/s"),
        ("pluggable-components", "main"),
    ]);
    pod["spec"]["volumes"] = json!([{"name": "a"}, {"name": "b"}]);
    let injected = injected(
        &pod,
        &config(),
        &InjectionInputs {
            identity_token: true,
            ..inputs()
        },
        &[],
    );
    let mounts = injected.container("daprd")["volumeMounts"]
        .as_array()
        .unwrap();
    let names: Vec<&str> = mounts
        .iter()
        .map(|mount| mount["name"].as_str().unwrap())
        .collect();
    assert_eq!(
        names,
        [
            "a",
            "b",
            "dapr-unix-domain-socket",
            "dapr-identity-token",
            "dapr-components-unix-domain-socket"
        ]
    );
    assert_eq!(
        (&mounts[0]["readOnly"], mounts[1].get("readOnly")),
        (&json!(true), None)
    );
    let warning = injected.warnings[0].as_str();
    assert!(
        warning.starts_with("dapr.io/volume-mounts: \"gone\" is not a volume"),
        "{warning}"
    );
}

fn components(containers: &[(&str, &str)]) -> Vec<Component> {
    let component = |(name, container): &(&str, &str)| {
        json!({"metadata": {"name": name, "annotations": {"dapr.io/component-container": container}},
            "spec": {"newer": 1}})
    };
    containers
        .iter()
        .map(|entry| serde_json::from_value(component(entry)).unwrap())
        .collect()
}

#[test]
fn declared_components_get_the_sockets_only() {
    let mut pod = pod(&[
        ("pluggable-components", "comp"),
        ("unix-domain-socket-path", "/s"),
        ("pluggable-components-sockets-folder", "/own"),
    ]);
    pod["spec"]["containers"] = json!([{"name": "comp"}, {"name": "main"}]);
    let injected = inject(&pod);
    let component = injected.container("comp");
    assert_eq!(
        component["env"],
        json!([{"name": "DAPR_COMPONENT_SOCKETS_FOLDER", "value": "/own"}])
    );
    let mount = json!([{"name": "dapr-components-unix-domain-socket", "mountPath": "/own"}]);
    assert_eq!(component["volumeMounts"], mount);
    let volumes = json!([{"name": "dapr-unix-domain-socket", "emptyDir": {"medium": "Memory"}},
        {"name": "dapr-components-unix-domain-socket", "emptyDir": {}}]);
    assert_eq!(injected.pod["spec"]["volumes"], volumes);
}

#[test]
fn injects_component_containers() {
    let components = components(&[
        (
            "one",
            r#"{"image": "i1", "newer": {"x": 1}, "env": [{"name": "E"}],
            "volumeMounts": [{"name": "shared", "mountPath": "/x"}]}"#,
        ),
        (
            "two",
            r#"{"name": "named", "image": "i2", "volumeMounts": [{"name": "shared", "mountPath": "/y"}]}"#,
        ),
        ("same-image", r#"{"image": "i1"}"#),
    ]);
    let injected = injected(&pod(&[]), &config(), &inputs(), &components);
    let one = injected.container("one");
    assert_eq!(one["newer"], json!({"x": 1}));
    assert_eq!(one["env"][1]["name"], "DAPR_COMPONENT_SOCKETS_FOLDER");
    assert_eq!(
        one["volumeMounts"][1]["name"],
        "dapr-components-unix-domain-socket"
    );
    assert_eq!(injected.container("named")["image"], "i2");
    assert_eq!(
        injected.pod["spec"]["containers"].as_array().unwrap().len(),
        4
    );
    let volumes = injected.pod["spec"]["volumes"].as_array().unwrap();
    assert_eq!(
        volumes
            .iter()
            .filter(|volume| volume["name"] == "shared")
            .count(),
        1
    );
    assert!(injected.warnings.is_empty());
}

#[rstest]
#[case::null("null")]
#[case::not_json("image: x")]
#[case::list("[]")]
#[case::types(r#"{"image": 5}"#)]
#[case::daprd(r#"{"name": "daprd", "image": "x"}"#)]
#[case::taken(r#"{"name": "main", "image": "x"}"#)]
fn skips_invalid_or_conflicting_component_containers(#[case] container: &str) {
    let injected = injected(
        &pod(&[]),
        &config(),
        &inputs(),
        &components(&[("c", container)]),
    );
    assert_eq!(
        injected.pod["spec"]["containers"].as_array().unwrap().len(),
        2
    );
    assert!(
        injected.warnings[0]
            .as_str()
            .contains("dapr.io/component-container")
    );
}

#[test]
fn respects_component_scopes() {
    let component = |scope: &str| {
        serde_json::from_value(json!({"metadata": {"name": scope,
            "annotations": {"dapr.io/component-container": format!("{{\"image\": \"{scope}\"}}")}},
            "scopes": [scope]}))
        .unwrap()
    };
    let components = [component("other"), component("app1")];
    let injected = injected(&pod(&[]), &config(), &inputs(), &components);
    let containers = injected.pod["spec"]["containers"].as_array().unwrap();
    assert_eq!(containers.len(), 3);
    assert_eq!(containers[2]["name"], "app1");
}

fn pod_of_job(annotations: &[(&str, &str)]) -> Value {
    let mut pod = pod(annotations);
    pod["spec"]["restartPolicy"] = "Never".into();
    pod["spec"]["initContainers"] = json!([{"name": "prepare"}]);
    pod
}

#[rstest]
#[case::default(&[], Native::WhereNeeded, true)]
#[case::annotation(&[("enable-native-sidecar", "false")], Native::All, false)]
#[case::cluster(&[], Native::None, false)]
#[case::annotation_over_cluster(&[("enable-native-sidecar", "true")], Native::None, true)]
fn job_pods_get_a_native_sidecar_unless_disabled(
    #[case] annotations: &[(&str, &str)],
    #[case] native: Native,
    #[case] expected: bool,
) {
    let config = SidecarConfig { native, ..config() };
    let injected = injected(&pod_of_job(annotations), &config, &inputs(), &[]);
    assert_eq!(
        injected.names("initContainers") == ["prepare", "daprd"],
        expected
    );
    assert_eq!(injected.names("containers") == ["main"], expected);
}

#[rstest]
#[case::never(json!({"restartPolicy": "Never"}), Native::WhereNeeded, true)]
#[case::on_failure(json!({"restartPolicy": "OnFailure"}), Native::WhereNeeded, true)]
#[case::always(json!({"restartPolicy": "Always"}), Native::WhereNeeded, false)]
#[case::disabled(json!({"restartPolicy": "Never"}), Native::None, false)]
#[case::two_containers(json!({"restartPolicy": "Never", "containers": [{"name": "main"}, {"name": "proxy"}]}),
    Native::WhereNeeded, false)]
fn pods_that_run_to_completion_need_no_job_for_a_native_sidecar(
    #[case] spec: Value,
    #[case] native: Native,
    #[case] expected: bool,
) {
    let mut pod = pod(&[]);
    json_patch::merge(&mut pod["spec"], &spec);
    let config = SidecarConfig { native, ..config() };
    let injected = injected(&pod, &config, &inputs(), &[]);
    let first = &injected.pod["spec"]["initContainers"][0];
    assert_eq!(first["name"] == "daprd", expected);
}

#[test]
fn job_containers_wait_for_the_sidecar_api() {
    let injected = inject(&pod_of_job(&[("app-port", "3000")]));
    let daprd = &injected.pod["spec"]["initContainers"][1];
    assert_eq!(daprd["restartPolicy"], "Always");
    let probe = json!({"httpGet": {"path": "/v1.0/healthz/outbound", "port": 3501},
        "periodSeconds": 1, "failureThreshold": 180});
    assert_eq!(daprd["startupProbe"], probe);
}

#[rstest]
#[case::regular_sidecar(&[("enable-native-sidecar", "false")])]
#[case::daprd_waits_for_a_container(&[("pluggable-components", "main")])]
#[case::daprd_waits_for_a_debugger(&[("enable-debug", "true")])]
fn omits_startup_probe_if_it_could_block_forever(#[case] annotations: &[(&str, &str)]) {
    let injected = inject(&pod_of_job(annotations));
    assert!(!injected.patch.to_string().contains("startupProbe"));
}

#[rstest]
#[case::database_proxy(&[], "cloud-sql-proxy", false)]
#[case::annotated(&[("enable-native-sidecar", "true")], "cloud-sql-proxy", true)]
#[case::mesh(&[], "istio-proxy", true)]
fn second_container_of_a_job_does_not_wait_for_the_sidecar(
    #[case] annotations: &[(&str, &str)],
    #[case] second: &str,
    #[case] is_native: bool,
) {
    let mut pod = pod_of_job(annotations);
    pod["spec"]["containers"] = json!([{"name": "main"}, {"name": second}]);
    let injected = inject(&pod);
    assert_eq!(
        injected.names("initContainers") == ["prepare", "daprd"],
        is_native
    );
    assert!(!injected.patch.to_string().contains("startupProbe"));
}

#[test]
fn job_component_containers_are_native_sidecars_before_daprd() {
    let component = serde_json::from_value(json!({"metadata": {"name": "store",
        "annotations": {"dapr.io/component-container": "{\"image\": \"i\"}"}}}));
    let pod = pod_of_job(&[("inject-pluggable-components", "true")]);
    let injected = injected(&pod, &config(), &inputs(), &[component.unwrap()]);
    assert_eq!(
        injected.names("initContainers"),
        ["prepare", "store", "daprd"]
    );
    assert_eq!(injected.names("containers"), ["main"]);
    assert_eq!(
        injected.pod["spec"]["initContainers"][1]["restartPolicy"],
        "Always"
    );
}

#[rstest]
#[case::default(&[], "shared", json!("shared"))]
#[case::own(&[("config", "own")], "shared", json!("own"))]
#[case::empty(&[("config", "")], "shared", json!(""))]
#[case::none(&[], "", json!(null))]
fn a_default_configuration_is_written_to_the_pod(
    #[case] annotations: &[(&str, &str)],
    #[case] default: &str,
    #[case] expected: Value,
) {
    let (defaults, _) = Defaults::of_cluster([("dapr.io/config".to_owned(), default.to_owned())]);
    let config = SidecarConfig {
        defaults,
        ..config()
    };
    let injected = injected(&pod(annotations), &config, &inputs(), &[]);
    assert_eq!(
        injected.pod["metadata"]["annotations"]["dapr.io/config"],
        expected
    );
    let has_config_flag = injected.args().contains("--config");
    assert_eq!(
        has_config_flag,
        expected.as_str().is_some_and(|name| !name.is_empty())
    );
}

#[rstest]
#[case(crate::NO_BUILT_IN_STORE, "true")]
#[case("dapr.io/api-token-secret", "api")]
#[case("dapr.io/app-token-secret", "app")]
fn a_default_that_the_operator_needs_is_written_to_the_pod(#[case] key: &str, #[case] value: &str) {
    let (defaults, _) = Defaults::of_cluster([(key.to_owned(), value.to_owned())]);
    let config = SidecarConfig {
        defaults,
        ..config()
    };
    let injected = injected(&pod(&[]), &config, &inputs(), &[]);
    assert_eq!(injected.pod["metadata"]["annotations"][key], value);
}

#[rstest]
#[case(100, true)]
#[case(100_000, false)]
fn limits_the_patch_size(#[case] length: usize, #[case] fits: bool) {
    let mut pod = pod(&[("unix-domain-socket-path", &"/".repeat(length))]);
    pod["spec"]["containers"] = vec![json!({"name": "app"}); 100].into();
    let InjectionPlan::Inject(pod) = admitted(&pod, true, &config()).plan else {
        unreachable!()
    };
    assert_eq!(pod.inject(&config(), &inputs(), &[]).is_ok(), fits);
}

#[rstest]
#[case::default(&[], "9095")]
#[case::annotated(&[("metrics-port", "19090")], "19090")]
fn knative_pod_gets_a_native_sidecar_that_avoids_the_queue_proxy(
    #[case] annotations: &[(&str, &str)],
    #[case] port: &str,
) {
    let mut pod = pod(annotations);
    pod["metadata"]["labels"]["serving.knative.dev/revision"] = json!("shop-00001");
    pod["spec"]["containers"][0]["ports"] = json!([{"containerPort": 9090}]);
    let injected = injected(&pod, &config(), &inputs(), &[]);
    assert_eq!(injected.warnings, []);
    assert_eq!(injected.names("initContainers"), ["daprd"]);
    assert_eq!(
        injected.pod["metadata"]["annotations"]["dapr.io/metrics-port"],
        port
    );
    let args = injected.pod["spec"]["initContainers"][0]["args"].to_string();
    assert!(
        args.contains(&format!(r#""--metrics-port","{port}""#)),
        "{args}"
    );
}

#[rstest]
#[case::not_reached(&[], false, "daprd:old")]
#[case::reached(&[], true, "daprd:test")]
#[case::pinned(&[("sidecar-image", "daprd:own")], true, "daprd:own")]
fn pod_keeps_the_previous_image_until_the_rollout_reaches_it(
    #[case] annotations: &[(&str, &str)],
    #[case] is_reached: bool,
    #[case] expected: &str,
) {
    use trilby_model::rollout::{Images, REVISION, revision};
    let rollout_images = Some(Images::only("daprd:old").with("daprd:test"));
    let config = SidecarConfig {
        rollout_images,
        ..config()
    };
    let mut pod = pod(annotations);
    if is_reached {
        pod["metadata"]["annotations"][REVISION] = revision("daprd:test").into();
    }
    let injected = injected(&pod, &config, &inputs(), &[]);
    assert_eq!(injected.container("daprd")["image"], expected);
    let annotations = &injected.pod["metadata"]["annotations"];
    assert_eq!(annotations["trilby.dev/chosen-sidecar-image"], expected);
}

#[test]
fn app_that_failed_in_a_rollout_keeps_its_image() {
    use trilby_model::rollout::{Images, Scope};
    let mut images = Images::only("daprd:test");
    let key = Scope::app("default", Some("app1")).key();
    images.0.insert(key, "daprd:old".into());
    let config = SidecarConfig {
        rollout_images: Some(images),
        ..config()
    };
    let injected = injected(&pod(&[]), &config, &inputs(), &[]);
    assert_eq!(injected.container("daprd")["image"], "daprd:old");
}

/// Work that grows with the product of two lists exceeds the timeout of the test runner.
#[rstest]
#[case("volume-mounts", "a:/,", "volumes")]
#[case("pluggable-components", "a,", "containers")]
fn terminates_on_long_lists(#[case] key: &str, #[case] entry: &str, #[case] list: &str) {
    let mut pod = pod(&[(key, &entry.repeat(60_000))]);
    pod["spec"][list] = vec![json!({"name": "b"}); 200_000].into();
    let InjectionPlan::Inject(pod) = admitted(&pod, true, &config()).plan else {
        unreachable!()
    };
    let fits = list == "volumes";
    assert_eq!(pod.inject(&config(), &inputs(), &[]).is_ok(), fits);
}
