//! Runs two control planes in one cluster, each serving its own namespaces.

use serde_json::Value;
use trilby_e2e::{Apps, Kube, pod};

use crate::cluster::{
    late::DISCOVERY_TIMEOUT,
    load::wait_for_response,
    stage::{with_apps, with_own_control_plane},
};

#[test]
#[ignore = "needs the local cluster"]
fn labeled_namespace_is_served_by_its_revision() {
    with_apps(|_, first| {
        let values = shared_ca_values(&first.kube.control_plane());
        let values = values.each_ref().map(String::as_str);
        with_own_control_plane(&values, |_, second| {
            for apps in [first, second] {
                let args = args(apps);
                let served_by = apps.kube.control_plane();
                for service in ["dapr-api", "dapr-placement"] {
                    let address = format!("{service}.{}.svc", served_by.namespace());
                    assert!(args.contains(&address), "{args}");
                }
            }
            for (from, to) in [(first, second), (second, first)] {
                let path = format!("call/back.{}/hello", to.kube.namespace());
                wait_for_response(from, "front", &path, DISCOVERY_TIMEOUT);
            }
        });
    });
}

/// Returns the chart values for a second control plane that shares the CA of the first one. `kube`
/// selects the first control plane.
fn shared_ca_values(kube: &Kube) -> [String; 4] {
    let value = |name: &str, key: &str| {
        let template = format!("--template={{{{index .data {key:?} | base64decode}}}}");
        let args = [
            "get",
            "secret",
            "dapr-trust-bundle",
            "--output=go-template",
            &template,
        ];
        format!("dapr_sentry.tls.{name}={}", kube.run(&args).unwrap())
    };
    [
        value("root.certPEM", "ca.crt"),
        value("issuer.certPEM", "issuer.crt"),
        value("issuer.keyPEM", "issuer.key"),
        "dapr_sentry.rotation.enabled=false".to_owned(),
    ]
}

/// Returns the command-line arguments of the sidecar in the app `front`.
fn args(apps: &Apps<'_>) -> String {
    let args = ["get", "pod", &pod(apps.kube, "front").unwrap()];
    let pod: Value = apps.kube.json(&args).unwrap();
    let containers = pod["spec"]["containers"].as_array().unwrap().iter();
    let mut sidecars = containers.filter(|container| container["name"] == "daprd");
    sidecars.next().unwrap()["args"].to_string()
}
