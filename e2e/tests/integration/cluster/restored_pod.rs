//! Tests a pod that is created with the sidecar of an earlier pod, as a backup tool restores it.

use serde_json::{Value, json};

use crate::cluster::stage::without_apps;

const POD: &str = include_str!("../../../manifests/plain.yaml");

#[test]
#[ignore = "needs the local cluster"]
fn a_pod_from_another_namespace_and_ca_becomes_ready() {
    without_apps(|_, apps| {
        let kube = apps.kube;
        let manifest = POD.replace("${IMAGE}", &apps.image);
        let mut pod: Value = trilby_config::yaml::from_str(&manifest).unwrap();
        pod["metadata"]["annotations"] = json!({"dapr.io/enabled": "true"});
        let create = [
            "create",
            "--dry-run=server",
            "--output=json",
            "--filename=-",
        ];
        let injected = kube.run_with_stdin(&create, &pod.to_string()).unwrap();
        let mut backup: Value = serde_json::from_str(&injected).unwrap();
        let other_ca = rcgen::generate_simple_self_signed(["other".to_owned()]).unwrap();
        *daprd_variable(&mut backup, "NAMESPACE") = "original".into();
        *daprd_variable(&mut backup, "DAPR_TRUST_ANCHORS") = other_ca.cert.pem().into();

        let create = ["create", "--filename=-"];
        kube.run_with_stdin(&create, &backup.to_string()).unwrap();
        kube.run(&["wait", "--for=condition=Ready", "--timeout=2m", "pod/plain"])
            .unwrap_or_else(|error| panic!("{error:#}\n{}", kube.pod_table()));
    });
}

fn daprd_variable<'a>(pod: &'a mut Value, name: &str) -> &'a mut Value {
    let variables = pod["spec"]["containers"][1]["env"].as_array_mut().unwrap();
    let mut variables = variables.iter_mut();
    &mut variables.find(|variable| variable["name"] == name).unwrap()["value"]
}
