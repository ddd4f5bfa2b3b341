use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Toleration;
use rstest::rstest;
use serde_json::{Value, json};
use trilby_model::shared::{API_TLS_SECRET, Names};

use super::*;
use crate::testing::{config, inputs};

fn map(annotations: &[(&str, &str)]) -> BTreeMap<String, String> {
    let pairs = annotations.iter();
    pairs
        .map(|(key, value)| (format!("dapr.io/{key}"), (*value).to_owned()))
        .collect()
}

fn instance(app: App, annotations: &[(&str, &str)]) -> Instance {
    Instance {
        names: Names::of("app1").unwrap(),
        namespace: "shop".into(),
        annotations: map(annotations),
        pod_annotations: BTreeMap::new(),
        pod_labels: BTreeMap::new(),
        app,
        proxy_image: "proxy:test".into(),
        proxy_args: Vec::new(),
        service_account: None,
        resources: None,
        proxy_resources: None,
        pull_secrets: Vec::new(),
        volumes: BTreeMap::new(),
        priority_class: None,
        node_selector: BTreeMap::new(),
        tolerations: Vec::new(),
        affinity: None,
        topology_spread_constraints: None,
    }
}

/// Returns the instance's pod template as JSON, and the warnings.
fn built(instance: &Instance, config: &SidecarConfig) -> (Value, Vec<String>) {
    let inputs = InjectionInputs {
        identity_token: true,
        ..inputs()
    };
    let built = instance
        .template(config, &inputs, &Defaults::default())
        .unwrap();
    let warnings = built.warnings.iter().map(ToString::to_string).collect();
    (serde_json::to_value(built.template).unwrap(), warnings)
}

fn pods(app: App, annotations: &[(&str, &str)]) -> Value {
    built(&instance(app, annotations), &config()).0
}

fn daprd(pods: &Value) -> &Value {
    assert_eq!(pods["spec"]["containers"].as_array().unwrap().len(), 1);
    &pods["spec"]["containers"][0]
}

fn proxy(pods: &Value) -> &Value {
    assert_eq!(pods["spec"]["initContainers"].as_array().unwrap().len(), 1);
    &pods["spec"]["initContainers"][0]
}

fn args(container: &Value) -> String {
    let args = container["args"].as_array().unwrap();
    let args: Vec<_> = args.iter().map(|arg| arg.as_str().unwrap()).collect();
    args.join(" ")
}

fn variable<'a>(container: &'a Value, name: &str) -> &'a Value {
    let env = container["env"].as_array().unwrap();
    let mut found = env.iter().filter(|variable| variable["name"] == name);
    let first = found.next().unwrap_or(&Value::Null);
    assert_eq!(found.count(), 0, "{name} must be defined at most once");
    first
}

#[test]
fn daprd_listens_to_apps_on_loopback_and_calls_the_proxy() {
    let pods = pods(App::Pods(Some(8080)), &[("app-protocol", "grpc")]);
    let daprd = daprd(&pods);
    assert_eq!(
        (&daprd["name"], &daprd["image"]),
        (&json!("daprd"), &json!("daprd:test"))
    );
    let args = args(daprd);
    for expected in [
        "--dapr-listen-addresses 127.0.0.1 ",
        "--app-id app1 ",
        "--app-protocol grpc ",
        "--app-port 3510 ",
        "--app-channel-address 127.0.0.1 ",
        "--dapr-internal-grpc-port 50002 ",
        "--dapr-public-port 3501 ",
        "--enable-mtls ",
    ] {
        assert!(args.contains(expected), "{expected} is not in {args}");
    }
    let ready = &daprd["readinessProbe"]["httpGet"];
    assert_eq!(
        *ready,
        json!({"path": "/v1.0/healthz/outbound", "port": 3501})
    );
    // A frozen process still accepts connections.
    for (probe, period, failures) in [("startupProbe", 1, 195), ("livenessProbe", 5, 3)] {
        let expected = json!({"httpGet": ready, "periodSeconds": period, "timeoutSeconds": 5,
            "failureThreshold": failures, "terminationGracePeriodSeconds": 2});
        assert_eq!(daprd[probe], expected);
    }
    assert_eq!(daprd.get("restartPolicy"), None);
    assert_eq!(variable(daprd, "NAMESPACE")["value"], "shop");
    let token = json!({"secretKeyRef": {"name": "app1-shared-token", "key": "daprd-token"}});
    assert_eq!(variable(daprd, "DAPR_API_TOKEN")["valueFrom"], token);
    assert_eq!(*variable(daprd, "APP_API_TOKEN"), Value::Null);
    let own_address = &variable(daprd, "DAPR_HOST_IP")["valueFrom"]["fieldRef"]["fieldPath"];
    assert_eq!(*own_address, "status.podIP");
}

#[test]
fn the_proxy_starts_first_and_stops_last() {
    let pods = pods(App::Pods(Some(8080)), &[]);
    let expected = json!({
        "name": "proxy", "image": "proxy:test", "imagePullPolicy": "Always",
        "restartPolicy": "Always", "command": ["/proxy"],
        "args": ["--app-service", "app1-shared-app", "--app-port", "8080", "--app-protocol", "http",
            "--forwarder-port", "3510", "--handover-delay", "3s", "--lease", "app1-shared",
            "--instance", "app1", "--reserved-ports", "3500,50001,50002,9090",
            "--healthz-port", "3511", "--metrics-port", "9091",
            "--api-token-file", "/var/run/secrets/trilby.dev/token/accepted",
            "--relay-keys-file", "/var/run/secrets/trilby.dev/token/relay-keys",
            "--log-level", "info", "--log-as-json=false", "--enable-metrics=true"],
        "env": [
            {"name": "DAPR_API_TOKEN", "valueFrom": {"secretKeyRef": {"name": "app1-shared-token", "key": "daprd-token"}}},
            {"name": "APP_API_TOKEN", "valueFrom": {"secretKeyRef": {"name": "app1-shared-token", "key": "app-token"}}},
            {"name": "POD_IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}},
            {"name": "POD_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}},
            {"name": "NODE_NAME", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}},
            {"name": "NAMESPACE", "valueFrom": {"fieldRef": {"fieldPath": "metadata.namespace"}}},
            {"name": "APP_REVISION", "valueFrom": {"fieldRef": {"fieldPath": "metadata.annotations['trilby.dev/app-revision']"}}},
            {"name": "DAPRD_MEMORY_LIMIT", "valueFrom": {"resourceFieldRef":
                {"containerName": "daprd", "resource": "limits.memory", "divisor": "1"}}},
            {"name": "PROXY_MEMORY_LIMIT", "valueFrom": {"resourceFieldRef":
                {"containerName": "proxy", "resource": "limits.memory", "divisor": "1"}}}],
        "ports": [{"name": "proxy-health", "containerPort": 3511},
            {"name": "proxy-metrics", "containerPort": 9091}],
        "readinessProbe": {"httpGet": {"path": "/healthz", "port": 3511}, "periodSeconds": 1,
            "failureThreshold": 3},
        "livenessProbe": {"httpGet": {"path": "/livez", "port": 3511}, "periodSeconds": 5,
            "timeoutSeconds": 10, "failureThreshold": 3, "terminationGracePeriodSeconds": 2},
        "lifecycle": {"preStop": {"exec": {"command": ["/proxy", "--drain"]}}},
        "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]},
            "readOnlyRootFilesystem": true, "runAsNonRoot": true,
            "seccompProfile": {"type": "RuntimeDefault"}},
        "volumeMounts": [{"name": "trilby-tokens", "readOnly": true,
            "mountPath": "/var/run/secrets/trilby.dev/token"}],
    });
    assert_eq!(*proxy(&pods), expected);
}

#[rstest]
#[case::none(App::None, &[("app-port", "80")], None, "")]
#[case::no_port(App::Pods(None), &[], None, "")]
#[case::wrong_port(App::Pods(None), &[("app-port", "70000")], None, "")]
#[case::annotated(App::Pods(None), &[("app-port", "80")], Some("127.0.0.1:3510"), "--app-service app1-shared-app --app-port 80 ")]
#[case::explicit_port(App::Pods(Some(81)), &[("app-port", "80")], Some("127.0.0.1:3510"), "--app-service app1-shared-app --app-port 81 ")]
#[case::address(App::Address { host: "db.example".into(), port: 5 }, &[("app-port", "80")], Some("127.0.0.1:3510"), "--app-address db.example:5 ")]
#[case::ipv6(App::Address { host: "fd00::1".into(), port: 5 }, &[], Some("127.0.0.1:3510"), "--app-address [fd00::1]:5 ")]
#[case::tls(App::Address { host: "db.example".into(), port: 5 }, &[("app-protocol", "https")], Some("db.example:5"), "")]
fn routes_to_each_app_location(
    #[case] app: App,
    #[case] annotations: &[(&str, &str)],
    #[case] channel: Option<&str>,
    #[case] proxy_prefix: &str,
) {
    let pods = pods(app, annotations);
    let daprd = args(daprd(&pods));
    let proxy = args(proxy(&pods));
    match channel.map(|channel| channel.split_once(':').unwrap()) {
        Some((host, port)) => {
            assert!(daprd.contains(&format!("--app-port {port} ")), "{daprd}");
            assert!(
                daprd.contains(&format!("--app-channel-address {host} ")),
                "{daprd}"
            );
        }
        None => assert!(!daprd.contains("--app-port") && !daprd.contains("--app-channel")),
    }
    assert!(proxy.starts_with(proxy_prefix), "{proxy}");
    assert_eq!(
        proxy.contains("--app-"),
        !proxy_prefix.is_empty(),
        "{proxy}"
    );
}

#[rstest]
#[case::knative_over_tls(App::Knative("app".into()), &[("app-protocol", "grpcs")], "dapr.io/app-protocol: \"grpcs\"")]
#[case::older_spelling(App::Clients, &[("app-ssl", "true")], "dapr.io/app-protocol: \"https\"")]
#[case::no_port(App::Address { host: "x".into(), port: 0 }, &[], "\"x\" has no port")]
fn rejects_unsupported_app_location(
    #[case] app: App,
    #[case] annotations: &[(&str, &str)],
    #[case] expected: &str,
) {
    let instance = instance(app, annotations);
    let error = instance.template(&config(), &inputs(), &Defaults::default());
    let text = error.unwrap_err().to_string();
    assert!(text.contains(expected) && text.contains("; se"), "{text}");
}

#[test]
fn daprd_leaves_the_settings_of_each_pod_to_the_relays() {
    let annotations = [
        ("app-protocol", "grpcs"),
        ("app-max-concurrency", "2"),
        ("app-channel-address", "1.2.3.4"),
        ("unix-domain-socket-path", "/s"),
    ];
    let (pods, warnings) = built(&instance(App::Pods(Some(80)), &annotations), &config());
    assert_eq!(warnings, [""; 0]);
    let daprd = args(daprd(&pods));
    assert!(daprd.contains("--app-protocol grpc "), "{daprd}");
    for lost in ["concurrency", "1.2.3.4", "socket"] {
        assert!(!daprd.contains(lost), "{daprd}");
    }
    let for_pods_without_relay = "--app-tls=true --app-max-concurrency=2 --app-protocol grpc ";
    assert!(args(proxy(&pods)).contains(for_pods_without_relay));
}

#[test]
fn only_the_proxy_applies_the_timing_of_app_health_checks() {
    let health = [
        ("enable-app-health-check", "true"),
        ("app-health-check-path", "/h"),
        ("app-health-probe-interval", "2"),
        ("app-health-probe-timeout", "300"),
        ("app-health-threshold", "4"),
    ];
    let with_app = pods(App::Pods(Some(80)), &health);
    let expected = "--enable-app-health-check=true --app-health-check-path=/h \
                --app-health-probe-interval=2s --app-health-probe-timeout=300ms \
                --app-health-threshold=4";
    assert!(args(proxy(&with_app)).contains(expected));
    let of_daprd = args(daprd(&with_app));
    assert!(of_daprd.contains("--enable-app-health-check "));
    assert!(
        of_daprd.contains("--app-health-probe-interval 1 "),
        "{of_daprd}"
    );
    assert!(of_daprd.contains("--app-health-threshold 2"), "{of_daprd}");
    let without = pods(App::None, &health);
    assert!(!args(daprd(&without)).contains("health-check"));
    assert!(!args(proxy(&without)).contains("health-check"));
}

#[test]
fn supports_user_provided_tokens() {
    let pods = pods(
        App::Pods(Some(80)),
        &[
            ("api-token-secret", "mine"),
            ("app-token-secret", "app-secret"),
        ],
    );
    let daprd = daprd(&pods);
    let proxy = proxy(&pods);
    let required = variable(daprd, "DAPR_API_TOKEN");
    assert_eq!(required["valueFrom"]["secretKeyRef"]["key"], "daprd-token");
    assert_eq!(variable(proxy, "DAPR_API_TOKEN"), required);
    assert_eq!(*variable(daprd, "APP_API_TOKEN"), Value::Null);
    let app_token = json!({"secretKeyRef": {"name": "app-secret", "key": "token"}});
    assert_eq!(variable(proxy, "APP_API_TOKEN")["valueFrom"], app_token);
    let files = "--api-token-file /var/run/secrets/trilby.dev/token/accepted \
                 --relay-keys-file /var/run/secrets/trilby.dev/token/relay-keys \
                 --api-token-file /var/run/secrets/trilby.dev/own-token/token ";
    assert!(args(proxy).contains(files), "{}", args(proxy));
    let volumes = json!([
        {"name": "dapr-identity-token", "projected": {"defaultMode": 420, "sources": [
            {"serviceAccountToken": {"audience": "spiffe://cluster.local/ns/dapr-system/dapr-sentry",
                "expirationSeconds": 7200, "path": "token"}}]}},
        {"name": "trilby-tokens", "secret": {"secretName": "app1-shared-token", "defaultMode": 292,
            "items": [{"key": "accepted", "path": "accepted"}, {"key": "relay-keys", "path": "relay-keys"}]}},
        {"name": "trilby-own-token", "secret": {"secretName": "mine", "defaultMode": 292,
            "items": [{"key": "token", "path": "token"}]}}]);
    assert_eq!(pods["spec"]["volumes"], volumes);
}

#[test]
fn serves_tls_with_the_annotated_secret() {
    let mut desired = instance(App::None, &[]);
    let annotation = (API_TLS_SECRET.to_owned(), "cert".to_owned());
    desired.annotations.extend([annotation]);
    let result = desired.template(&config(), &inputs(), &Defaults::default());
    assert!(result.unwrap().tls_secret.is_some());
    let (pods, warnings) = built(&desired, &config());
    let files = "--tls-cert-file /var/run/secrets/trilby.dev/api-tls/tls.crt \
                 --tls-key-file /var/run/secrets/trilby.dev/api-tls/tls.key ";
    assert!(args(proxy(&pods)).contains(files), "{}", args(proxy(&pods)));
    let volume = json!({"name": "trilby-api-tls", "secret": {"secretName": "cert", "defaultMode": 292,
        "items": [{"key": "tls.crt", "path": "tls.crt"}, {"key": "tls.key", "path": "tls.key"}]}});
    assert_eq!(pods["spec"]["volumes"][2], volume);
    let mount = json!({"name": "trilby-api-tls", "readOnly": true,
        "mountPath": "/var/run/secrets/trilby.dev/api-tls"});
    assert_eq!(proxy(&pods)["volumeMounts"][1], mount);
    assert_eq!(warnings, [""; 0]);
}

#[test]
fn sets_pod_labels_and_annotations() {
    let mut desired = instance(App::None, &[("log-level", "debug"), ("enabled", "false")]);
    desired.pod_annotations = [("example.com/team", "x"), ("dapr.io/app-id", "other")]
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .into();
    let (defaults, _) = Defaults::of_cluster([("dapr.io/config".to_owned(), "tracing".to_owned())]);
    let config = SidecarConfig {
        defaults,
        ..config()
    };
    let built = desired.template(&config, &inputs(), &Defaults::default());
    let built = built.unwrap();
    let pods = serde_json::to_value(built.template).unwrap();
    let labels = json!({"trilby.dev/instance": "app1", "dapr.io/app-id": "app1",
        "dapr.io/metrics-enabled": "true"});
    assert_eq!(pods["metadata"]["labels"], labels);
    let annotations = json!({"dapr.io/enabled": "true", "dapr.io/app-id": "app1",
        "dapr.io/config": "tracing", "dapr.io/log-level": "debug", "example.com/team": "x",
        "trilby.dev/chosen-sidecar-image": "daprd:test"});
    assert_eq!(pods["metadata"]["annotations"], annotations);
    assert!(args(daprd(&pods)).contains("--config tracing "));
}

#[test]
fn applies_scheduling_and_resource_settings() {
    let mut desired = instance(App::None, &[("sidecar-cpu-limit", "1")]);
    let (pods, _) = built(&desired, &config());
    let spec = &pods["spec"];
    assert_eq!(spec["serviceAccountName"], "app1-shared");
    assert_eq!(spec["nodeSelector"], json!({"kubernetes.io/os": "linux"}));
    assert_eq!(spec.get("tolerations"), None);
    let spread = &spec["topologySpreadConstraints"][0];
    assert_eq!(
        spread["labelSelector"]["matchLabels"],
        json!({"trilby.dev/instance": "app1"})
    );
    assert_eq!(spread.get("matchLabelKeys"), None);
    assert_eq!(daprd(&pods)["resources"], json!({"limits": {"cpu": "1"}}));

    let from = |value: Value| serde_json::from_value(value).unwrap();
    desired.service_account = Some("own".into());
    desired.resources = Some(from(json!({"limits": {"cpu": "2"}})));
    desired.proxy_resources =
        Some(serde_json::from_value(json!({"limits": {"cpu": "3"}})).unwrap());
    desired.node_selector = [("zone".to_owned(), "a".to_owned())].into();
    desired.pull_secrets = vec!["registry".into()];
    desired.priority_class = Some("high".into());
    desired.tolerations = vec![Toleration::default()];
    desired.topology_spread_constraints = Some(Vec::new());
    desired.proxy_args = vec!["--hold-limit".into(), "5".into()];
    let (pods, _) = built(&desired, &config());
    let spec = &pods["spec"];
    assert_eq!(spec["serviceAccountName"], "own");
    assert_eq!(
        spec["nodeSelector"],
        json!({"kubernetes.io/os": "linux", "zone": "a"})
    );
    assert_eq!(spec["imagePullSecrets"], json!([{"name": "registry"}]));
    assert_eq!(spec["priorityClassName"], "high");
    assert_eq!(spec["tolerations"], json!([{}]));
    assert_eq!(spec["topologySpreadConstraints"], json!([]));
    assert_eq!(daprd(&pods)["resources"], json!({"limits": {"cpu": "2"}}));
    assert_eq!(proxy(&pods)["resources"], json!({"limits": {"cpu": "3"}}));
    assert!(args(proxy(&pods)).ends_with(" --hold-limit 5"));
}

#[rstest]
#[case::built_in(&[], 0, Some(30), 56)]
#[case::short_cluster_default(&[], 2, Some(30), 56)]
#[case::long_cluster_default(&[], 60, Some(60), 86)]
#[case::annotated(&[("block-shutdown-duration", "1m500ms"), ("graceful-shutdown-seconds", "20")], 10, None, 101)]
#[case::invalid_duration(&[("block-shutdown-duration", "soon")], 10, None, 26)]
fn grace_period_covers_all_shutdown_steps(
    #[case] annotations: &[(&str, &str)],
    #[case] delay: u32,
    #[case] sleep: Option<u64>,
    #[case] seconds: i64,
) {
    let config = SidecarConfig {
        shutdown_delay: delay,
        ..config()
    };
    let (pods, _) = built(&instance(App::None, annotations), &config);
    let slept = &daprd(&pods)["lifecycle"]["preStop"]["sleep"]["seconds"];
    assert_eq!(slept.as_u64(), sleep);
    let blocks = args(daprd(&pods)).contains("--dapr-block-shutdown-duration");
    assert_eq!(blocks, !annotations.is_empty());
    assert_eq!(pods["spec"]["terminationGracePeriodSeconds"], seconds);
}

#[rstest]
#[case::default(None, "3s")]
#[case::annotated(Some("25"), "23s")]
fn daprd_is_handed_over_just_before_the_app_stops(
    #[case] delay: Option<&str>,
    #[case] expected: &str,
) {
    let mut desired = instance(App::Pods(Some(80)), &[]);
    let key = "trilby.dev/shutdown-delay-seconds".to_owned();
    desired
        .annotations
        .extend(delay.map(|delay| (key, delay.to_owned())));
    let args = args(proxy(&built(&desired, &config()).0));
    assert!(
        args.contains(&format!("--handover-delay {expected}")),
        "{args}"
    );
}

#[rstest]
#[case("secret", "secretName")]
#[case("configMap", "name")]
fn only_daprd_gets_the_volumes_that_the_app_names(#[case] kind: &str, #[case] name: &str) {
    let mut desired = instance(App::None, &[("volume-mounts", "keys:/keys")]);
    let item = json!({"key": "a", "path": "b", "mode": 0o500});
    let volumes = [
        ("keys", json!({kind: {name: "crypto", "items": [item]}})),
        ("other", json!({kind: {name: "database"}})),
    ];
    let volumes = volumes.map(|(key, volume)| (key.to_owned(), AppVolume::read(&volume).unwrap()));
    desired.volumes = volumes.into();
    let (pods, warnings) = built(&desired, &config());
    assert_eq!(warnings, [""; 0]);
    let items = json!([{"key": "a", "path": "b"}]);
    let source = json!({name: "crypto", "defaultMode": 0o444, "items": items});
    let volumes = pods["spec"]["volumes"].as_array().unwrap();
    assert!(volumes.contains(&json!({"name": "app-0", kind: source})));
    let mount = json!({"name": "app-0", "mountPath": "/keys", "readOnly": true});
    let mounts = daprd(&pods)["volumeMounts"].as_array().unwrap();
    assert!(mounts.contains(&mount));
    assert!(!proxy(&pods).to_string().contains("app-0"));
    assert!(!pods.to_string().contains("database"));
}

#[test]
fn warns_about_annotations_without_effect() {
    let annotations = [
        ("sidecar-listen-addresses", "0.0.0.0"),
        ("volume-mounts", "v:/v"),
        ("pluggable-components", "c"),
        ("sidecar-seccomp-profile-type", "Unconfined"),
    ];
    let (pods, warnings) = built(&instance(App::None, &annotations), &config());
    for (key, _) in annotations {
        let names_key = |warning: &&String| warning.starts_with(&format!("dapr.io/{key}: "));
        assert_eq!(
            warnings.iter().filter(names_key).count(),
            1,
            "{key}: {warnings:?}"
        );
    }
    let text = pods["spec"].to_string();
    for lost in ["0.0.0.0", "\"/v\"", "Unconfined"] {
        assert!(!text.contains(lost), "{lost}");
    }
    assert_eq!(built(&instance(App::None, &[]), &config()).1, [""; 0]);
    let (_, other) = built(&instance(App::None, &[("app-port", "x")]), &config());
    assert!(other[0].starts_with("dapr.io/app-port: \"x\""), "{other:?}");
}

/// Asserts that the pod meets the `restricted` Pod Security Standard (Kubernetes: `pkg/policy` in
/// pod-security-admission).
fn assert_restricted(pods: &Value) {
    let spec = &pods["spec"];
    for list in ["containers", "initContainers"] {
        for container in spec[list].as_array().unwrap() {
            let context = &container["securityContext"];
            assert_eq!(context["allowPrivilegeEscalation"], false);
            assert_eq!(context["capabilities"], json!({"drop": ["ALL"]}));
            assert_eq!(context["runAsNonRoot"], true);
            assert_eq!(context["seccompProfile"], json!({"type": "RuntimeDefault"}));
            assert_ne!(context["runAsUser"], 0);
            assert_eq!(context.get("privileged"), None);
            assert_eq!(context.get("windowsOptions"), None);
            let ports = container["ports"].as_array().unwrap();
            assert!(ports.iter().all(|port| port.get("hostPort").is_none()));
        }
    }
    for host in ["hostNetwork", "hostPID", "hostIPC"] {
        assert_eq!(spec.get(host), None);
    }
    for volume in spec["volumes"].as_array().unwrap() {
        assert!(volume.get("secret").is_some() || volume.get("projected").is_some());
    }
}

#[rstest]
#[case::plain(&[])]
#[case::installs_certificates(&[("env", "SSL_CERT_DIR=/certs")])]
#[case::seccomp(&[("sidecar-seccomp-profile-type", "Unconfined")])]
#[case::sockets(&[("unix-domain-socket-path", "/s"), ("volume-mounts", "v:/v"), ("enable-debug", "true")])]
fn passes_the_restricted_standard_with_any_settings(#[case] annotations: &[(&str, &str)]) {
    let permissive = SidecarConfig {
        security: crate::SecurityDefaults {
            run_as_non_root: false,
            read_only_root: false,
            drop_all_capabilities: false,
            runtime_seccomp: false,
            run_as_user: Some(0),
            run_as_group: None,
        },
        ..config()
    };
    for config in [config(), permissive] {
        assert_restricted(&built(&instance(App::Pods(Some(80)), annotations), &config).0);
    }
}

#[test]
fn knative_service_is_called_through_its_ingress_without_health_checks() {
    let annotations = [("app-port", "8080"), ("enable-app-health-check", "true")];
    let (pods, warnings) = built(
        &instance(App::Knative("cart".into()), &annotations),
        &config(),
    );
    let proxy = args(proxy(&pods));
    let daprd = args(daprd(&pods));
    assert!(
        proxy.contains("--app-address cart.shop.svc.cluster.local:80 --knative "),
        "{proxy}"
    );
    assert!(
        !proxy.contains("health-check") && !daprd.contains("health-check"),
        "{proxy} {daprd}"
    );
    assert!(
        matches!(&warnings[..], [text] if text.contains("scaling to zero")),
        "{warnings:?}"
    );
}

#[test]
fn revision_of_the_pods_selects_the_image_during_a_rollout() {
    use trilby_model::rollout::{Images, revision};
    let rollout_images = Some(Images::only("daprd:old").with("daprd:test"));
    let config = SidecarConfig {
        rollout_images,
        ..config()
    };
    let mut instance = instance(App::None, &[]);
    assert_eq!(daprd(&built(&instance, &config).0)["image"], "daprd:old");
    instance
        .pod_annotations
        .insert(REVISION.to_owned(), revision("daprd:test"));
    assert_eq!(daprd(&built(&instance, &config).0)["image"], "daprd:test");
}

#[test]
fn keepalive_is_shortened_only_on_request() {
    let mut instance = instance(App::None, &[]);
    let sysctls = |instance: &Instance| {
        built(instance, &config()).0["spec"]["securityContext"]["sysctls"].take()
    };
    assert_eq!(sysctls(&instance), Value::Null);
    instance
        .annotations
        .insert(crate::TCP_KEEPALIVE.into(), "true".into());
    assert_eq!(sysctls(&instance)[0]["name"], "net.ipv4.tcp_keepalive_time");
}

#[rstest]
#[case::pods(App::Pods(Some(8080)), "daprd:1.18.12", true)]
#[case::knative(App::Knative("app1".into()), "daprd:1.18.12", true)]
#[case::no_app(App::Pods(None), "daprd:1.18.12", false)]
#[case::daprd_without_the_flag(App::Pods(Some(8080)), "daprd:1.18.2", false)]
fn daprd_waits_for_the_bindings_of_an_app_that_starts_slowly(
    #[case] app: App,
    #[case] image: &str,
    #[case] waits: bool,
) {
    let pods = pods(app, &[("sidecar-image", image)]);
    let args = daprd(&pods)["args"].to_string();
    assert_eq!(
        args.contains(r#""--app-binding-options-timeout","1h""#),
        waits,
        "{args}"
    );
}
