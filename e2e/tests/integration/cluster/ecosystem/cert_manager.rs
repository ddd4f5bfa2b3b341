//! Tests that cert-manager can take over sentry's CA and renew it.

use std::process::{Command, Stdio};

use serde_json::{Value, json};
use trilby_e2e::{Apps, Kube};
use trilby_test_process::{Process, output, summary};
use trilby_test_tools::Group;

use super::{apply_anywhere, read_manifests, source, tools, wait_until, while_calling};
use crate::cluster::{
    late,
    load::DAPR,
    rotation::join,
    shared::live,
    stage::{local_cluster, with_own_control_plane},
};

const CA: &str = include_str!("../../../../manifests/cert-manager-ca.yaml");

#[test]
#[ignore = "needs the local cluster"]
fn ca_is_issued_and_renewed_twice_without_a_restart_or_a_failed_call() {
    with_own_control_plane(&[], |_, apps| {
        let control_plane = &apps.kube.control_plane();
        let _controllers = start_controllers(control_plane);
        late::wait_until_reachable(apps, &["front".to_owned()], "back");
        let before = [apps.kube, control_plane].map(containers);
        let mut urls = vec![format!("{DAPR}/invoke/back/method/hello")];
        for revision in 1..=3 {
            let outcome = while_calling(apps, &urls.clone(), 20, || {
                if revision == 1 {
                    control_plane.apply(CA).unwrap();
                } else {
                    request_renewal(control_plane);
                }
                let issuer = wait_for_issuer(control_plane, revision);
                wait_until(apps, "sentry has the new issuer", || {
                    presents(apps, control_plane, "dapr-sentry", 50001, &issuer)
                });
                let name = join(apps, revision);
                assert!(presents(apps, apps.kube, &name, 50002, &issuer));
                urls.push(format!("{DAPR}/invoke/{name}/method/hello"));
            });
            summary::outcome(format!("CA number {revision}: {outcome}."));
        }
        for (before, after) in before
            .iter()
            .zip([apps.kube, control_plane].map(containers))
        {
            assert!(
                before.iter().all(|id| after.contains(id)),
                "a container was restarted"
            );
        }
    });
}

/// Starts cert-manager's controllers, which run until the process is dropped.
fn start_controllers(kube: &Kube) -> Process {
    let program = tools(&[Group::CertManager]).path("cert-manager/controller");
    let crds = source("cert-manager", "github.com/cert-manager/cert-manager").join("deploy/crds");
    apply_anywhere(kube, &read_manifests(&[crds]));
    kube.run(&["wait", "--for=condition=Established", "crds", "--all"])
        .unwrap();
    let mut command = Command::new(program);
    Process::spawn(command.env("KUBECONFIG", local_cluster().kubeconfig())).unwrap()
}

/// Adds the condition with which `cmctl renew` requests a renewal.
fn request_renewal(kube: &Kube) {
    let condition = json!({"type": "Issuing", "status": "True", "reason": "ManuallyTriggered"});
    let patch =
        json!([{"op": "add", "path": "/status/conditions/-", "value": condition}]).to_string();
    let args = [
        "patch",
        "certificate.cert-manager.io/dapr-issuer",
        "--subresource=status",
        "--type=json",
    ];
    kube.run(&[&args[..], &["--patch", &patch]].concat())
        .unwrap();
}

/// Waits until cert-manager has issued this revision of the issuer, and returns it in PEM format.
fn wait_for_issuer(kube: &Kube, revision: u32) -> String {
    let issued = format!("--for=jsonpath={{.status.revision}}={revision}");
    kube.run(&[
        "wait",
        &issued,
        "certificate.cert-manager.io/dapr-issuer",
        "--timeout=2m",
    ])
    .unwrap();
    let template = r#"--output=go-template={{index .data "tls.crt" | base64decode}}"#;
    let chain = kube
        .run(&["get", "secret", "dapr-trust-bundle", template])
        .unwrap();
    chain.split("-----END").next().unwrap().to_owned()
}

/// Returns true if the TLS server of an app has `certificate` in its chain.
fn presents(apps: &Apps<'_>, kube: &Kube, app: &str, port: u16, certificate: &str) -> bool {
    let pod = live(
        &Apps {
            kube,
            ..apps.clone()
        },
        &format!("app={app}"),
    )
    .remove(0);
    let address = format!("{}:{port}", pod["status"]["podIP"].as_str().unwrap());
    // The server may reject the client, but only after it has sent its chain.
    let script = "timeout 10 openssl s_client -showcerts -alpn h2 -connect $0 || true";
    let printed = output(
        Command::new("sh")
            .args(["-c", script, &address])
            .stdin(Stdio::null()),
    );
    printed.unwrap().contains(certificate)
}

/// Returns the IDs of the running containers in a namespace.
fn containers(kube: &Kube) -> Vec<Value> {
    let pods = kube.pods("").unwrap();
    let statuses = pods
        .iter()
        .filter_map(|pod| pod["status"]["containerStatuses"].as_array());
    statuses
        .flatten()
        .map(|status| status["containerID"].clone())
        .collect()
}
