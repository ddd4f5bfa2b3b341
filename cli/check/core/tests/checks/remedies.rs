//! Tests that a crashing sidecar produces one finding, with a remedy for the cause.

use rstest::rstest;
use serde_json::{Value, json};
use trilby_diagnostics::Severity;

use crate::cluster::Cluster;
use crate::{APP, BROKER, INJECTOR, POD, annotation, daprd, image};

/// Returns a patch that marks daprd as crashed with this termination message.
fn crashed(message: &str) -> Value {
    daprd(
        &json!({"restartCount": 4, "state": {"waiting": {"reason": "CrashLoopBackOff"}},
        "lastState": {"terminated": {"exitCode": 1, "message": message, "finishedAt": "2026-05-31T00:00:00Z"}}}),
    )
}

#[test]
fn crash_with_known_cause_reports_only_the_cause() {
    let mut cluster = Cluster::healthy();
    cluster.patch(POD, &crashed("failed to get configuration"));
    cluster.patch("Configuration shop/strict", &Value::Null);
    assert_eq!(cluster.names(), ["ConfigurationNotFound"].into());
}

#[rstest]
#[case("2026-05-30T00:00:00Z", "edit component/broker")]
#[case("2026-05-31T00:00:09Z", "rollout restart deployment/checkout")]
fn suggests_editing_component_unless_changed_since_crash(
    #[case] written: &str,
    #[case] remedy: &str,
) {
    let mut cluster = Cluster::healthy();
    let error = "[INIT_COMPONENT_FAILURE]: error for broker (pubsub.redis/v1): ";
    cluster.patch(POD, &crashed(&format!("{error}{error}no such host")));
    cluster.patch(
        BROKER,
        &json!({"metadata": {"managedFields": [{"time": written}]}}),
    );
    let [finding]: [_; 1] = cluster.report().findings.try_into().unwrap();
    assert_eq!(
        finding.message,
        "1 of 1 pods affected: error for broker (pubsub.redis/v1): no such host"
    );
    assert!(finding.remedy.contains(remedy), "{}", finding.remedy);
}

#[test]
fn suggests_deleting_a_pod_from_another_namespace() {
    let mut cluster = Cluster::healthy();
    let error = "namespace mismatch; received namespace: original no X509 SVID available";
    cluster.patch(POD, &crashed(error));
    let [finding]: [_; 1] = cluster.report().findings.try_into().unwrap();
    assert!(finding.remedy.contains("delete the pod"), "{finding:?}");
}

const METRICS_ERROR: &str =
    "failed to listen on 0.0.0.0:9090: listen tcp 0.0.0.0:9090: bind: address already in use";
const STORE_ERROR: &str = "[INIT_COMPONENT_FAILURE]: initialization error occurred for kubernetes \
    (secretstores.kubernetes/v1): stat /home/nonroot/.kube/config: no such file or directory";

/// Returns a patch that marks daprd as running but not ready for a month.
fn waiting() -> Value {
    daprd(&json!({"state": {"running": {"startedAt": "2026-05-01T00:00:00Z"}}}))
}

/// Returns a patch in which daprd waits for an app that crashes.
fn app_crashed() -> Value {
    let mut app = crashed("bind failed")["status"]["containerStatuses"][0].take();
    app["name"] = "checkout".into();
    let daprd = waiting()["status"]["containerStatuses"][0].take();
    json!({"status": {"containerStatuses": [daprd, app]}})
}

fn port(number: i32) -> Value {
    json!({"containers": [{"name": "checkout", "ports": [{"containerPort": number}]}]})
}

/// Returns a cluster in which the app's template and its pod both have the fields of `spec`.
fn with_spec(spec: &Value) -> Cluster {
    let mut cluster = Cluster::healthy();
    let mut daprd = cluster.get(POD)["spec"]["containers"][1].take();
    daprd["args"] = json!(["/daprd", "--metrics-port", "9090"]);
    cluster.patch(APP, &json!({"spec": {"template": {"spec": spec}}}));
    cluster.patch(POD, &json!({"spec": spec}));
    cluster.edit(POD, |pod| {
        let app = pod["spec"]["containers"][0].take();
        pod["spec"]["containers"] = json!([app, daprd]);
    });
    cluster
}

#[rstest]
#[case("ClusterDnsMissing", json!({"hostNetwork": true}))]
#[case("SidecarPortConflict", port(9090))]
#[case("ServiceAccountTokenMissing", json!({"automountServiceAccountToken": false}))]
fn conflict_is_a_warning_while_pods_run(#[case] reason: &str, #[case] spec: Value) {
    let [finding]: [_; 1] = with_spec(&spec).report().findings.try_into().unwrap();
    assert_eq!(
        (finding.reason.name(), finding.severity),
        (reason, Severity::Warning)
    );
}

#[rstest]
#[case(json!({"hostNetwork": true}), waiting(), "ClusterFirstWithHostNet")]
#[case(json!({"dnsPolicy": "Default"}), crashed("Fetching initial identity"), "`dnsPolicy: ClusterFirst`")]
#[case(port(9090), crashed(METRICS_ERROR), "set `dapr.io/metrics-port`")]
#[case::undeclared_port(json!({}), crashed(METRICS_ERROR), "set `dapr.io/metrics-port`")]
#[case(port(9090), app_crashed(), "set `dapr.io/metrics-port`")]
#[case(
    port(50001),
    crashed("could not listen on any endpoint"),
    "set `dapr.io/grpc-port`"
)]
#[case::unknown_port(json!({}), crashed("could not listen on any endpoint"), "`dapr.io/grpc-port`")]
#[case(json!({"automountServiceAccountToken": false}), crashed(STORE_ERROR), "disable-builtin")]
#[case::set_on_service_account(json!({}), crashed(STORE_ERROR), "disable-builtin")]
fn failing_pod_gets_the_remedy_for_its_conflict(
    #[case] spec: Value,
    #[case] status: Value,
    #[case] remedy: &str,
) {
    let mut cluster = with_spec(&spec);
    cluster.patch(POD, &status);
    let [finding]: [_; 1] = cluster.report().findings.try_into().unwrap();
    assert_eq!(finding.severity, Severity::Critical);
    assert!(finding.remedy.contains(remedy), "{finding:?}");
}

#[rstest]
#[case(json!({"hostNetwork": true}), "ClusterDnsMissing")]
#[case(port(9090), "SidecarPortConflict")]
fn conflict_does_not_hide_another_crash(#[case] spec: Value, #[case] warning: &str) {
    let mut cluster = with_spec(&spec);
    cluster.patch(
        POD,
        &crashed("[INIT_COMPONENT_FAILURE]: error for broker (pubsub.redis/v1): refused"),
    );
    assert_eq!(cluster.names(), [warning, "SidecarCrashing"].into());
}

#[rstest]
#[case::not_pinned(APP, json!({}), "new pods get 1.18.13", "kubectl -n shop rollout restart")]
#[case::template(
    APP,
    annotation("sidecar-image", "daprd:1.17.19"),
    "pins daprd 1.17.19",
    "remove or update the annotation"
)]
#[case::pin_is_updated(
    APP,
    annotation("sidecar-image", "daprd:1.18.13"),
    "new pods get 1.18.13",
    "kubectl -n shop rollout restart"
)]
#[case::cluster(INJECTOR, json!({"spec": {"template": {"spec": {"containers": [{
    "name": "dapr-sidecar-injector", "image": "injector:1.18.12-trilby.2", "resources": {"requests": {"cpu": 1}},
    "env": [{"name": "SIDECAR_IMAGE", "value": "daprd:1.18.13"},
        {"name": "SIDECAR_DEFAULTS", "value": r#"{"dapr.io/sidecar-image": "daprd:1.17.19"}"#}]}]}}}}),
    "pins daprd 1.17.19", "remove or update `dapr.io/sidecar-image` in the defaults of the cluster")]
fn suggests_a_restart_only_if_it_updates_the_sidecar(
    #[case] object: &str,
    #[case] patch: Value,
    #[case] message: &str,
    #[case] remedy: &str,
) {
    let mut cluster = Cluster::healthy();
    cluster.patch(POD, &image("daprd:1.17.19"));
    cluster.patch(object, &patch);
    let [finding]: [_; 1] = cluster.report().findings.try_into().unwrap();
    assert!(finding.message.contains(message), "{finding:?}");
    assert!(finding.remedy.starts_with(remedy), "{finding:?}");
}

#[test]
fn suggests_no_restart_for_a_vulnerable_image_that_is_pinned() {
    let mut cluster = Cluster::healthy();
    cluster.patch(POD, &image("daprd:1.17.3"));
    cluster.patch(APP, &annotation("sidecar-image", "daprd:1.17.3"));
    let mut findings = cluster.report().findings.into_iter();
    let finding = findings.find(|finding| finding.reason.name() == "SidecarVulnerable");
    let remedy = finding.unwrap().remedy;
    assert!(
        remedy.starts_with("remove or update the annotation"),
        "{remedy}"
    );
}
