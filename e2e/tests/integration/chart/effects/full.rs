//! States the effects of `full.yaml`, which sets the optional values of each service.

use serde_json::json;

use super::rendering::{Rendering, assert_contains, entry};
use super::{INJECTOR, OPERATOR, PLACEMENT, SCHEDULER, SENTRY, SERVICES};

#[test]
#[ignore = "needs Helm"]
fn global_values_reach_every_service() {
    let chart = Rendering::of("full");
    for service in SERVICES {
        let workload = chart.workload(service);
        assert_eq!(
            workload["spec"]["template"]["metadata"]["labels"]["team"],
            "platform"
        );
        let security = &chart.container(service)["securityContext"];
        assert_eq!(security["runAsUser"], 2000, "{service}");
        assert_eq!(security["runAsGroup"], 2000, "{service}");
        let pod = chart.pod(service);
        assert_eq!(pod["nodeSelector"]["pool"], "system", "{service}");
        assert_contains(
            &pod["tolerations"],
            &json!({"key": "system", "operator": "Exists"}),
        );
    }
}

#[test]
#[ignore = "needs Helm"]
fn pod_settings_of_a_service_extend_or_override_the_global_ones() {
    let chart = Rendering::of("full");
    let sentry = chart.pod(SENTRY);
    assert_eq!(sentry["nodeSelector"]["tier"], "2");
    assert_eq!(chart.pod(SCHEDULER)["nodeSelector"]["tier"], "1");
    assert_eq!(sentry["priorityClassName"], "high");
    let operator = chart.pod(OPERATOR);
    assert_contains(
        &operator["tolerations"],
        &json!({"key": "operator", "operator": "Exists"}),
    );
    assert_eq!(
        operator["topologySpreadConstraints"][0]["topologyKey"],
        "zone"
    );
    assert_eq!(
        chart.container(OPERATOR)["resources"],
        json!({"requests": {"cpu": "100m"}, "limits": {"memory": "256Mi"}})
    );
    assert_eq!(
        chart.pod(PLACEMENT)["affinity"],
        json!({"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": []}})
    );
}

#[test]
#[ignore = "needs Helm"]
fn extra_volumes_and_init_containers_reach_only_their_service() {
    let chart = Rendering::of("full");
    for service in SERVICES {
        let pod = chart.pod(service);
        let waits = entry(&pod["initContainers"], "wait")["image"] == "example/wait:1";
        assert_eq!(waits, [PLACEMENT, SENTRY].contains(&service), "{service}");
        let has_volume = entry(&pod["volumes"], "keys").is_object();
        assert_eq!(has_volume, service == SENTRY, "{service}");
    }
    let mount = entry(&chart.container(SENTRY)["volumeMounts"], "keys");
    assert_eq!(mount["mountPath"], "/keys");
}

#[test]
#[ignore = "needs Helm"]
fn operator_values_set_its_flags_and_services() {
    let chart = Rendering::of("full");
    let flags = [
        "--watch-interval once",
        "--watch-namespace apps",
        "--disable-service-reconciler",
        "--strict-readiness",
        "--enable-canary",
    ];
    chart.assert_flags(OPERATOR, &flags);
    let ports = &chart.object("Service", "dapr-api")["spec"]["ports"];
    assert_eq!(entry(ports, "grpc")["port"], 80);
    assert_eq!(entry(ports, "grpc")["targetPort"], 6501);
    assert!(entry(ports, "legacy").is_null(), "port 80 is listed twice");
    let webhook = chart.object("Service", "dapr-webhook");
    assert_eq!(webhook["metadata"]["annotations"]["mesh"], "off");
}

#[test]
#[ignore = "needs Helm"]
fn sentry_values_set_its_rotation_service_and_alerts() {
    let chart = Rendering::of("full");
    let flags = [
        "--root-rotation=false",
        "--rotate-supplied-ca=true",
        "--root-lifetime=1000h",
        "--root-rotation-interval=100h",
    ];
    chart.assert_flags(SENTRY, &flags);
    let service = chart.object("Service", SENTRY);
    assert_eq!(service["spec"]["type"], "NodePort");
    let annotations = &service["metadata"]["annotations"];
    assert_eq!(annotations["123"], "456");
    assert_eq!(annotations["prometheus.io/scrape"], "false");
    let account = chart.object("ServiceAccount", SENTRY);
    assert_eq!(account["metadata"]["annotations"]["role"], "arn");
    let rules = chart.object("PrometheusRule", SENTRY);
    assert_eq!(rules["metadata"]["labels"]["release"], "prometheus");
}

#[test]
#[ignore = "needs Helm"]
fn restarts_for_expiring_roots_run_a_confined_rollout_controller() {
    let chart = Rendering::of("full");
    let controller = "dapr-sidecar-rollouts";
    chart.assert_flags(controller, &["--default-window=never"]);
    for kind in ["ClusterRoleBinding", "RoleBinding"] {
        assert_eq!(
            chart.object(kind, controller)["subjects"][0]["name"],
            controller
        );
    }
    for subject in ["images", "pods", "workloads"] {
        let name = format!("{controller}-{subject}");
        chart.object("ValidatingAdmissionPolicy", &name);
        let binding = chart.object("ValidatingAdmissionPolicyBinding", &name);
        assert_eq!(binding["spec"]["policyName"], name);
    }
}

#[test]
#[ignore = "needs Helm"]
fn placement_values_set_its_stateful_set() {
    let chart = Rendering::of("full");
    chart.assert_flags(PLACEMENT, &["--metadata-enabled"]);
    assert_eq!(chart.variable(PLACEMENT, "RUST_BACKTRACE"), "1");
    let spec = &chart.workload(PLACEMENT)["spec"];
    assert_eq!(spec["replicas"], 0);
    let annotations = &spec["template"]["metadata"]["annotations"];
    assert_eq!(annotations["note"], "kept");
    // Sentry identifies the service by this annotation, so values must not override it.
    assert_eq!(annotations["dapr.io/control-plane"], "placement");
}

#[test]
#[ignore = "needs Helm"]
fn sidecar_values_become_variables_of_the_injector() {
    let chart = Rendering::of("full");
    let image = concat!("registry.example/trilby/daprd:", env!("CARGO_PKG_VERSION"));
    let defaults = r#"{"dapr.io/env":"A=1,B=x\"y","dapr.io/log-level":"debug"}"#;
    for (name, value) in [
        ("ALLOWED_SERVICE_ACCOUNTS", "ci:deployer,team-*:*"),
        ("KUBE_CLUSTER_DOMAIN", "other.local"),
        ("NATIVE_SIDECAR_ENABLED", "true"),
        ("OTEL_RESOURCE_ATTRIBUTES", "a=b,c=d"),
        ("REMINDERS_SERVICE_ADDRESS", "reminders:50007"),
        ("REMINDERS_SERVICE_NAME", "reminders"),
        ("SHUTDOWN_DELAY_SECONDS", "25"),
        ("SIDECAR_DEFAULTS", defaults),
        ("SIDECAR_IMAGE", image),
        ("SIDECAR_RUN_AS_GROUP", "1000"),
        ("SIDECAR_RUN_AS_USER", "1000"),
    ] {
        assert_eq!(chart.variable(INJECTOR, name), value, "{name}");
    }
}

#[test]
#[ignore = "needs Helm"]
fn injector_values_set_its_network_and_selectors() {
    let chart = Rendering::of("full");
    let pod = chart.pod(INJECTOR);
    assert_eq!(pod["hostNetwork"], true);
    assert_eq!(pod["dnsPolicy"], "ClusterFirstWithHostNet");
    chart.assert_flags(INJECTOR, &["--healthz-port 8081"]);
    for probe in ["livenessProbe", "readinessProbe"] {
        assert_eq!(chart.container(INJECTOR)[probe]["httpGet"]["port"], 8081);
    }
    let webhook = chart.injection_webhook();
    assert_eq!(
        webhook["objectSelector"],
        json!({"matchLabels": {"mesh": "dapr"}})
    );
    let namespaces = &webhook["namespaceSelector"];
    assert_eq!(namespaces["matchLabels"], json!({"dapr": "on"}));
    assert_contains(
        &namespaces["matchExpressions"],
        &json!({"key": "tier", "operator": "Exists"}),
    );
}
