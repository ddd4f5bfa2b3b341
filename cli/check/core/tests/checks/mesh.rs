//! Tests the findings about service meshes.

use rstest::rstest;
use serde_json::{Value, json};

use crate::POD;
use crate::cluster::Cluster;

fn sleep(seconds: u32) -> Value {
    json!({"preStop": {"sleep": {"seconds": seconds}}})
}

fn push(list: &mut Value, item: Value) {
    match list.as_array_mut() {
        Some(items) => items.push(item),
        None => *list = json!([item]),
    }
}

/// Returns the healthy cluster with `proxy` added to a container list of the app's pod. The pod's
/// daprd uses mTLS and has a shutdown delay.
fn with_proxy(list: &str, proxy: Value) -> Cluster {
    let mut cluster = Cluster::healthy();
    cluster.edit(POD, |pod| {
        pod["spec"]["containers"][1]["args"] = json!(["--enable-mtls"]);
        pod["spec"]["containers"][1]["lifecycle"] = sleep(24);
        push(&mut pod["spec"][list], proxy);
    });
    cluster
}

#[rstest]
#[case::native("initContainers", Value::Null, &[])]
#[case::delayed("containers", sleep(25), &[])]
#[case::no_hook("containers", Value::Null, &["MeshProxyStopsEarly"])]
#[case::short_hook("containers", sleep(5), &["MeshProxyStopsEarly"])]
fn proxy_must_outlast_the_shutdown_delay(
    #[case] list: &str,
    #[case] lifecycle: Value,
    #[case] expected: &[&str],
) {
    let cluster = with_proxy(
        list,
        json!({"name": "linkerd-proxy", "lifecycle": lifecycle}),
    );
    assert_eq!(Vec::from_iter(cluster.names()), expected);
}

#[test]
fn classic_proxy_must_not_wait_for_a_native_daprd() {
    let mut cluster = with_proxy("containers", json!({"name": "istio-proxy"}));
    cluster.edit(POD, |pod| {
        let mut daprd = pod["spec"]["containers"].as_array_mut().unwrap().remove(1);
        daprd["startupProbe"] = json!({});
        pod["spec"]["initContainers"] = json!([daprd]);
    });
    let [finding]: [_; 1] = cluster.report().findings.try_into().unwrap();
    assert_eq!(finding.reason.name(), "MeshProxyBlocksStart");
    assert!(finding.remedy.contains("sidecar.istio.io/nativeSidecar"));
}

#[rstest]
#[case::app_running(json!({"running": {}}), &[])]
#[case::app_exited(json!({"terminated": {"exitCode": 0}}), &["MeshProxyBlocksJob"])]
fn classic_proxy_keeps_a_job_running(#[case] app: Value, #[case] expected: &[&str]) {
    let proxy = json!({"name": "istio-proxy", "lifecycle": sleep(25)});
    let mut cluster = with_proxy("containers", proxy);
    cluster.edit(POD, |pod| {
        pod["metadata"]["ownerReferences"][0]["kind"] = "Job".into();
        let statuses = &mut pod["status"]["containerStatuses"];
        let mut proxy = statuses[0].clone();
        proxy["name"] = "istio-proxy".into();
        push(statuses, proxy);
        statuses[1]["state"] = app;
    });
    assert_eq!(Vec::from_iter(cluster.names()), expected);
}

#[rstest]
#[case("istio-proxy", &["MeshNeedsMutualTls"])]
#[case("linkerd-proxy", &[])]
fn istio_needs_mutual_tls_between_sidecars(#[case] name: &str, #[case] expected: &[&str]) {
    let mut cluster = with_proxy("initContainers", json!({"name": name}));
    cluster.edit(POD, |pod| pod["spec"]["containers"][1]["args"] = json!([]));
    assert_eq!(Vec::from_iter(cluster.names()), expected);
}

#[rstest]
#[case::proxy(json!({"spec": {"initContainers": [{"name": "istio-proxy"}]}}))]
#[case::ambient(json!({"metadata": {"annotations": {"ambient.istio.io/redirection": "enabled"}}}))]
fn control_plane_should_stay_outside_the_mesh(#[case] patch: Value) {
    let mut cluster = Cluster::healthy();
    cluster.patch("Pod dapr-system/placement-0", &patch);
    assert_eq!(cluster.names(), ["ControlPlaneInMesh"].into());
}

#[rstest]
#[case::not_adapted(r#"{"callers": [], "monitoring": []}"#, true)]
#[case::adapted(r#"{"callers": [], "monitoring": [], "ambient": true}"#, false)]
#[case::no_policies("", false)]
fn policy_of_an_instance_must_admit_ambient_traffic(#[case] peers: &str, #[case] expected: bool) {
    let mut cluster = Cluster::healthy();
    let container = json!({"env": [{"name": "NETWORK_POLICY_PEERS", "value": peers}]});
    let controller = json!({"spec": {"selector": {"matchLabels": {"app": "dapr-shared-instances"}},
        "template": {"spec": {"containers": [container]}}}});
    cluster.patch("Deployment dapr-system/dapr-shared-instances", &controller);
    let metadata = json!({"labels": {"trilby.dev/instance": "checkout"},
        "annotations": {"ambient.istio.io/redirection": "enabled"}});
    cluster.patch(POD, &json!({"metadata": metadata}));
    assert_eq!(cluster.names().contains("AmbientTrafficBlocked"), expected);
}
