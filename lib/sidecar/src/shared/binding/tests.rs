use rstest::rstest;
use serde_json::{Value, json};

use crate::{
    Defaults, InjectionPlan, SidecarConfig,
    testing::{admitted, admitted_with, config, pod},
};

const ENABLED: &str = "dapr.io/enabled";
const ENABLE: &str = "openfunction.io/enable-dapr";

/// Returns `pod` with additional annotations, given by their full keys. An empty value removes the
/// annotation.
fn annotated(mut pod: Value, annotations: &[(&str, &str)]) -> Value {
    let all = pod["metadata"]["annotations"].as_object_mut().unwrap();
    for (key, value) in annotations {
        all.insert((*key).to_owned(), json!(value));
    }
    all.retain(|_, value| value != "");
    pod
}

pub(in crate::shared) fn shared(annotations: &[(&str, &str)]) -> Value {
    annotated(
        pod(&[]),
        &[&[("trilby.dev/mode", "shared-deployment")], annotations].concat(),
    )
}

fn without_relay(annotations: &[(&str, &str)]) -> Value {
    annotated(shared(annotations), &[("trilby.dev/relay", "false")])
}

/// Binds the pod to its shared instance. Returns the patched pod and the warnings.
pub(in crate::shared) fn bound(object: &Value) -> (Value, Vec<String>) {
    bound_in(&config(), object)
}

fn bound_in(config: &SidecarConfig, object: &Value) -> (Value, Vec<String>) {
    let admission = admitted(object, true, config);
    let InjectionPlan::Bind(binding) = admission.plan else {
        unreachable!("{admission:?}")
    };
    let injection = binding.bind(config).unwrap();
    let mut pod = object.clone();
    json_patch::patch(&mut pod, &injection.patch).unwrap();
    let warnings = injection.warnings.iter().map(ToString::to_string);
    (pod, warnings.collect())
}

fn denied(object: &Value, namespace: &Defaults) -> String {
    let admission = admitted_with(object, true, &config(), namespace);
    let InjectionPlan::Deny(denial) = admission.plan else {
        unreachable!("{admission:?}")
    };
    denial.to_string()
}

fn mode(mode: &str) -> Defaults {
    Defaults::of_namespace([("trilby.dev/mode".to_owned(), mode.to_owned())]).0
}

#[test]
fn adds_instance_endpoints_to_all_containers() {
    let mut pod = without_relay(&[("dapr.io/app-protocol", "grpc")]);
    pod["spec"]["initContainers"] = json!([{"name": "prepare"}]);
    let (bound, warnings) = bound(&pod);
    let host = "app1-shared.default.svc.cluster.local";
    let secret = |key: &str| json!({"secretKeyRef": {"name": "app1-shared-token", "key": key}});
    let expected = json!([
        {"name": "DAPR_HTTP_ENDPOINT", "value": format!("http://{host}:3500")},
        {"name": "DAPR_GRPC_ENDPOINT", "value": format!("http://{host}:50001")},
        {"name": "DAPR_HTTP_PORT", "value": "3500"},
        {"name": "DAPR_GRPC_PORT", "value": "50001"},
        {"name": "DAPR_HOST", "value": host},
        {"name": "APP_PROTOCOL", "value": "grpc"},
        {"name": "DAPR_API_TOKEN", "valueFrom": secret("token")},
        {"name": "APP_API_TOKEN", "valueFrom": secret("app-token")}]);
    let delay = json!({"preStop": {"sleep": {"seconds": 5}}});
    assert_eq!(
        bound["spec"]["containers"],
        json!([{"name": "main", "image": "app", "env": expected, "lifecycle": delay}])
    );
    assert_eq!(
        bound["spec"]["initContainers"],
        json!([{"name": "prepare", "env": expected}])
    );
    let labels = json!({"l": "1", "trilby.dev/bound-to": "app1", "dapr.io/app-id": "app1"});
    assert_eq!(bound["metadata"]["labels"], labels);
    assert_eq!(
        bound["metadata"]["annotations"],
        pod["metadata"]["annotations"]
    );
    assert_eq!(warnings, [""; 0]);
}

#[test]
fn uses_https_endpoints_for_an_instance_with_tls() {
    let (bound, _) = bound(&without_relay(&[("trilby.dev/api-tls-secret", "cert")]));
    let env = &bound["spec"]["containers"][0]["env"];
    let host = "app1-shared.default.svc.cluster.local";
    assert_eq!(env[0]["value"], format!("https://{host}:3500"));
    assert_eq!(env[1]["value"], format!("https://{host}:50001"));
}

#[test]
fn keeps_existing_variables_and_app_id_label() {
    let mut pod = without_relay(&[]);
    let own = json!([{"name": "DAPR_HTTP_ENDPOINT", "value": "http://elsewhere"},
        {"name": "DAPR_API_TOKEN", "valueFrom": {"secretKeyRef": {"name": "mine", "key": "k"}}}]);
    pod["spec"]["containers"][0]["env"] = own.clone();
    pod["metadata"]["labels"] =
        json!({"dapr.io/app-id": "selected-by", "trilby.dev/bound-to": "x"});
    let (bound, _) = bound(&pod);
    let env = bound["spec"]["containers"][0]["env"].as_array().unwrap();
    assert_eq!(json!(env[..2]), own);
    let names: Vec<_> = env[2..]
        .iter()
        .map(|variable| variable["name"].as_str().unwrap())
        .collect();
    assert_eq!(
        names,
        [
            "DAPR_GRPC_ENDPOINT",
            "DAPR_HTTP_PORT",
            "DAPR_GRPC_PORT",
            "DAPR_HOST",
            "APP_API_TOKEN"
        ]
    );
    let labels = json!({"dapr.io/app-id": "selected-by", "trilby.dev/bound-to": "app1"});
    assert_eq!(bound["metadata"]["labels"], labels);
}

#[test]
fn uses_the_annotated_app_token_secret() {
    let (bound, _) = bound(&without_relay(&[("dapr.io/app-token-secret", "mine")]));
    let env = bound["spec"]["containers"][0]["env"].as_array().unwrap();
    let token = env
        .iter()
        .find(|variable| variable["name"] == "APP_API_TOKEN")
        .unwrap();
    assert_eq!(
        token["valueFrom"],
        json!({"secretKeyRef": {"name": "mine", "key": "token"}})
    );
}

#[rstest]
#[case::default(&[], Some(35), 0)]
#[case::annotated(&[("trilby.dev/shutdown-delay-seconds", "9")], Some(39), 0)]
#[case::instance_blocks(&[("dapr.io/block-shutdown-duration", "1s")], Some(35), 0)]
#[case::native_elsewhere(&[("dapr.io/enable-native-sidecar", "true")], Some(35), 0)]
#[case::off(&[("trilby.dev/shutdown-delay-seconds", "0")], None, 0)]
#[case::too_long(&[("trilby.dev/shutdown-delay-seconds", "30")], None, 1)]
fn adds_shutdown_delay_to_bound_pod(
    #[case] annotations: &[(&str, &str)],
    #[case] grace: Option<u64>,
    #[case] warned: usize,
    #[values(0, 25)] delay_of_sidecars: u32,
) {
    let config = SidecarConfig {
        shutdown_delay: delay_of_sidecars,
        ..config()
    };
    let pod = shared(annotations);
    let (bound, warnings) = bound_in(&config, &pod);
    assert_eq!(warnings.len(), warned, "{warnings:?}");
    let spec = &bound["spec"];
    assert_eq!(spec["terminationGracePeriodSeconds"].as_u64(), grace);
    let sleep = &spec["containers"][0]["lifecycle"]["preStop"]["sleep"]["seconds"];
    assert_eq!(sleep.as_u64(), grace.map(|grace| grace - 30));
    assert_eq!(
        bound_in(&config, &bound).0,
        bound,
        "a second admission must not change the pod"
    );
}

/// Returns the variables that binding appends after the tokens, as `name=value`.
fn exemptions(own: Value) -> Vec<String> {
    let mut pod = without_relay(&[]);
    pod["spec"]["containers"][0]["env"] = own;
    let (pod, _) = bound(&pod);
    assert_eq!(bound(&pod).0, pod, "the second admission");
    let env = pod["spec"]["containers"][0]["env"]
        .as_array()
        .unwrap()
        .iter();
    let added = env.skip_while(|variable| variable["name"] != "APP_API_TOKEN");
    let text = |variable: &Value| format!("{}={}", variable["name"], variable["value"]);
    let texts = added.skip(1).map(text);
    let host = "app1-shared.default.svc.cluster.local";
    texts
        .map(|text| text.replace('"', "").replace(host, "HOST"))
        .collect()
}

#[rstest]
#[case::no_proxy(json!([{"name": "NO_PROXY", "value": ".svc"}]), &[])]
#[case::no_exemption(json!([{"name": "https_proxy", "value": "p"}]), &["NO_PROXY=HOST", "no_proxy=HOST"])]
#[case::all_exempt(json!([{"name": "HTTP_PROXY", "value": "p"}, {"name": "NO_PROXY", "value": "*"}]), &[])]
#[case::from_config_map(
    json!([{"name": "HTTP_PROXY", "value": "p"}, {"name": "NO_PROXY", "valueFrom": {}}]),
    &["NO_PROXY=$(NO_PROXY),HOST", "no_proxy=$(NO_PROXY),HOST"]
)]
fn token_does_not_go_to_an_egress_proxy(#[case] own: Value, #[case] expected: &[&str]) {
    assert_eq!(exemptions(own), expected);
}

#[test]
fn warns_about_settings_that_need_the_relay() {
    let limit = ("dapr.io/app-max-concurrency", "1");
    assert_eq!(bound(&shared(&[limit])).1, [""; 0]);
    let (_, warnings) = bound(&without_relay(&[limit]));
    assert!(warnings[0].contains("to each replica"), "{warnings:?}");
}

#[test]
fn rejects_pod_if_shared_instances_are_disabled() {
    let off = SidecarConfig {
        shared_instances: false,
        ..config()
    };
    let admission = admitted(&shared(&[]), true, &off);
    let InjectionPlan::Deny(denial) = admission.plan else {
        unreachable!("{admission:?}")
    };
    let text = denial.to_string();
    assert!(text.contains("global.sharedInstances.enabled"), "{text}");
}

#[test]
fn warns_about_invalid_settings() {
    let (_, warnings) = bound(&shared(&[("dapr.io/app-port", "x")]));
    assert!(
        warnings[0].starts_with("dapr.io/app-port: \"x\""),
        "{warnings:?}"
    );
}

#[rstest]
#[case::unknown(
    "shared",
    "trilby.dev/mode: \"shared\" is not a valid mode; use \"sidecar\""
)]
#[case::empty("\n", "trilby.dev/mode: \"\\n\" is not a valid mode")]
fn rejects_pod_with_unknown_mode(#[case] value: &str, #[case] expected: &str) {
    let text = denied(&shared(&[("trilby.dev/mode", value)]), &Defaults::default());
    assert!(text.starts_with(expected), "{text}");
}

#[test]
fn rejection_names_the_namespace_and_omits_its_value() {
    let text = denied(&pod(&[]), &mode("private"));
    assert!(text.starts_with("trilby.dev/mode on the namespace is not"));
    assert!(!text.contains("private"), "{text}");
}

#[rstest]
#[case::missing("", "is missing")]
#[case::too_long(&"a".repeat(51), "the maximum is 50")]
#[case::no_label("app-", "end with a letter or digit")]
fn rejects_app_id_that_cannot_name_an_instance(#[case] app_id: &str, #[case] expected: &str) {
    let text = denied(&shared(&[("dapr.io/app-id", app_id)]), &Defaults::default());
    assert!(text.contains(expected), "{text}");
}

#[rstest]
#[case::namespace(None, "shared-daemonset", true)]
#[case::pod(Some("sidecar"), "shared-daemonset", false)]
#[case::pod_too(Some("shared-deployment"), "sidecar", true)]
#[case::invalid_namespace_mode(Some("sidecar"), "mistake", false)]
fn pod_mode_overrides_namespace_mode(
    #[case] own: Option<&str>,
    #[case] namespace: &str,
    #[case] expected: bool,
) {
    let pod = match own {
        Some(own) => annotated(pod(&[]), &[("trilby.dev/mode", own)]),
        None => pod(&[]),
    };
    let admission = admitted_with(&pod, true, &config(), &mode(namespace));
    assert_eq!(
        matches!(admission.plan, InjectionPlan::Bind(_)),
        expected,
        "{admission:?}"
    );
}

#[test]
fn does_not_bind_instance_pods_in_a_namespace_with_shared_mode() {
    let mut pod = pod(&[]);
    pod["spec"]["containers"] = json!([{"name": "daprd"}]);
    let admission = admitted_with(&pod, true, &config(), &mode("shared-deployment"));
    assert!(matches!(
        admission.plan,
        InjectionPlan::Skip(crate::Skip::Injected, _)
    ));
}

#[test]
fn does_not_bind_for_an_unauthorized_caller() {
    let admission = admitted(&shared(&[]), false, &config());
    assert!(matches!(
        admission.plan,
        InjectionPlan::Skip(crate::Skip::Unauthorized, _)
    ));
}

fn function(annotations: &[(&str, &str)]) -> Value {
    let mut pod = annotated(pod(&[]), &[(ENABLED, ""), ("dapr.io/app-id", "")]);
    pod["spec"]["containers"][0]["env"] = json!([{"name": "X", "valueFrom": {}},
        {"name": "FUNC_CONTEXT", "value": r#"{"name": "sink", "port": "8080"}"#}]);
    annotated(pod, annotations)
}

#[test]
fn binds_a_function_by_its_openfunction_annotations() {
    let (bound, _) = bound(&function(&[(ENABLE, "true")]));
    assert_eq!(
        bound["metadata"]["labels"]["trilby.dev/bound-to"],
        "sink-default"
    );
}

#[test]
fn function_with_sidecar_gets_the_annotations_that_sentry_reads() {
    let pod = function(&[
        (ENABLE, "true"),
        ("openfunction.io/dapr-service-mode", "sidecar"),
    ]);
    let injected = crate::testing::injected(&pod, &config(), &crate::testing::inputs(), &[]);
    assert!(injected.args().contains("--app-id sink-default "));
    let annotations = &injected.pod["metadata"]["annotations"];
    assert_eq!(annotations["dapr.io/app-id"], "sink-default");
    assert_eq!(annotations[ENABLED], "true");
}

#[rstest]
#[case::no_function(&[("trilby.dev/mode", "shared-deployment")], Some("trilby.dev/mode: "))]
#[case::off(&[(ENABLED, "true"), (ENABLE, "false")], Some("openfunction.io/enable-dapr: \"false\" disables"))]
#[case::neither(&[(ENABLED, "true"), ("openfunction.io/dapr-service-mode", "none")], Some("openfunction.io/dapr-service-mode: \"none\" disables"))]
#[case::all_off(&[(ENABLED, "false"), ("trilby.dev/mode", "shared-deployment")], None)]
#[case::off_alone(&[(ENABLE, "false")], None)]
fn warns_about_incomplete_or_conflicting_opt_in(
    #[case] annotations: &[(&str, &str)],
    #[case] expected: Option<&str>,
) {
    let admission = admitted(&function(annotations), true, &config());
    let InjectionPlan::Skip(crate::Skip::NotEnabled, warnings) = admission.plan else {
        unreachable!("{admission:?}")
    };
    assert_eq!(
        warnings.len(),
        usize::from(expected.is_some()),
        "{warnings:?}"
    );
    assert!(
        warnings
            .iter()
            .all(|warning| warning.as_str().starts_with(expected.unwrap_or_default()))
    );
}

#[test]
fn mesh_proxy_from_a_later_webhook_runs_as_long_as_the_app() {
    let config = SidecarConfig {
        shutdown_delay: 25,
        ..config()
    };
    let (mut pod, _) = bound_in(&config, &shared(&[]));
    let containers = pod["spec"]["containers"].as_array_mut().unwrap();
    containers.push(json!({"name": "linkerd-proxy"}));
    let (pod, _) = bound_in(&config, &pod);
    let hook = json!({"preStop": {"sleep": {"seconds": 5}}});
    assert_eq!(pod["spec"]["containers"][1]["name"], "linkerd-proxy");
    assert_eq!(pod["spec"]["containers"][1]["lifecycle"], hook);
    assert_eq!(bound_in(&config, &pod).0, pod);
}
