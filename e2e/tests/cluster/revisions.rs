//! Two control planes side by side, and each namespace belongs to one of them.

use serde_json::Value;
use trilby_e2e::{Apps, Kube, steps::pod};

use crate::{
    late::FOUND,
    load::reached,
    stage::{stage, with_own_control_plane},
};

#[test]
fn a_labelled_namespace_belongs_to_the_control_plane_of_that_name() {
    stage(|_, first| {
        let values = authority(&first.kube.control_plane());
        let values = values.each_ref().map(String::as_str);
        with_own_control_plane(&values, |_, second| {
            for apps in [first, second] {
                let (args, served_by) = (args(apps), apps.kube.control_plane());
                for service in ["dapr-api", "dapr-placement"] {
                    let address = format!("{service}.{}.svc", served_by.namespace());
                    assert!(args.contains(&address), "{args}");
                }
            }
            for (from, to) in [(first, second), (second, first)] {
                let path = format!("call/back.{}/hello", to.kube.namespace());
                reached(from, "front", &path, FOUND);
            }
        });
    });
}

/// The values by which another control plane has the authority of this one.
fn authority(kube: &Kube) -> [String; 4] {
    let value = |name: &str, key: &str| {
        let template = format!("--template={{{{index .data {key:?} | base64decode}}}}");
        let words = [
            "get",
            "secret",
            "dapr-trust-bundle",
            "--output=go-template",
            &template,
        ];
        format!("dapr_sentry.tls.{name}={}", kube.run(&words).unwrap())
    };
    [
        value("root.certPEM", "ca.crt"),
        value("issuer.certPEM", "issuer.crt"),
        value("issuer.keyPEM", "issuer.key"),
        "dapr_sentry.rotation.enabled=false".to_owned(),
    ]
}

/// How the sidecar of front was started.
fn args(apps: &Apps<'_>) -> String {
    let words = ["get", "pod", &pod(apps.kube, "front").unwrap()];
    let pod: Value = apps.kube.json(&words).unwrap();
    let containers = pod["spec"]["containers"].as_array().unwrap().iter();
    let mut sidecars = containers.filter(|one| one["name"] == "daprd");
    sidecars.next().unwrap()["args"].to_string()
}
