//! What others get at the ports of an instance.

use std::{
    fs,
    io::Write,
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

use serde_json::{Value, json};
use trilby_cluster::until;
use trilby_e2e::{
    Apps, CONTROL_PLANE,
    modes::{Moded, rolled_out},
};

use super::{SHARED, instances};
use crate::stage::{stage, without_apps};

/// An instance that calls no app.
const SEALED: &str = "\
apiVersion: trilby.dev/v1alpha1
kind: SharedInstance
metadata: {name: sealed}
spec:
  annotations: {trilby.dev/api-tls-secret: sealed-tls}
";

#[test]
fn a_pod_of_another_app_gets_nothing_and_no_key_lies_about() {
    stage(|_, apps| {
        apps.plain().unwrap();
        Moded::new("vault", SHARED).up(apps).unwrap();
        let pod = instances(apps, "vault").pop().unwrap();
        let address = pod["status"]["podIP"].as_str().unwrap();
        for (port, path, expected) in [
            (3500, "/v1.0/metadata", "401"),
            (3500, "/v1.0/secrets/kubernetes/bulk", "401"),
            (3500, "/v1.0/healthz/outbound", "done"),
            (50001, "/", "401"),
            (50002, "/", "incompletemessage"),
            (3501, "/v1.0/secrets/kubernetes/bulk", "404"),
            (3510, "/hello", "refused"),
            (3511, "/scale", "done"),
        ] {
            let url = format!("http://{address}:{port}{path}");
            let got = got(apps, &url);
            println!("{port}{path}: {got}");
            assert!(got.contains(expected), "{url}: {got}");
        }
        rights(apps);
        no_key(apps);
    });
}

#[test]
fn nobody_gets_pods_or_an_exposed_service_without_the_right_to_them() {
    without_apps(|_, apps| {
        let exposed = tempfile::NamedTempFile::new().unwrap();
        let manifest = SEALED.replace("sealed", "exposed") + "  service: {type: NodePort}";
        fs::write(&exposed, manifest).unwrap();
        let create = |words: String| {
            let mut kubectl = apps.kube.kubectl(&["create"]);
            let said = kubectl.args(words.split(' ')).output().unwrap();
            String::from_utf8_lossy(&[said.stdout, said.stderr].concat()).into_owned()
        };
        let user = "tenant";
        for (resource, expected) in [
            ("sharedinstances", "needs the right to create pods"),
            ("pods", "needs the right to create Services"),
            ("services", "exposed created"),
        ] {
            let name = format!("{user}-{resource}");
            create(format!("role {name} --verb=create --resource={resource}"));
            create(format!("rolebinding {name} --role={name} --user={user}"));
            let words = format!(
                "--as={user} --dry-run=server -f={}",
                exposed.path().display()
            );
            let is_said = || Ok(create(words.clone()).contains(expected).then_some(()));
            until(expected, Duration::from_mins(1), is_said).unwrap();
        }
    });
}

#[test]
fn the_ports_for_apps_speak_tls_by_a_secret_that_is_named() {
    without_apps(|_, apps| {
        let folder = tempfile::tempdir().unwrap();
        let [certificate, key] = ["tls.crt", "tls.key"].map(|name| folder.path().join(name));
        let name = format!("sealed-shared.{}.svc.cluster.local", apps.kube.namespace());
        let signed = rcgen::generate_simple_self_signed([name.clone()]).unwrap();
        std::fs::write(&certificate, signed.cert.pem()).unwrap();
        std::fs::write(&key, signed.signing_key.serialize_pem()).unwrap();
        let words = ["create", "secret", "tls", "sealed-tls"];
        let files = [
            format!("--cert={}", certificate.display()),
            format!("--key={}", key.display()),
        ];
        let files = files.each_ref().map(String::as_str);
        apps.kube.run(&[&words[..], &files].concat()).unwrap();
        apps.kube.apply(SEALED).unwrap();
        apps.plain().unwrap();
        let ready = [
            "wait",
            "--for=condition=Ready",
            "shared/sealed",
            "--timeout=2m",
        ];
        apps.kube.run(&ready).unwrap();
        // The kubelet may overwrite the first result of a probe with an older status, for a moment.
        rolled_out(apps, "deployment/sealed-shared").unwrap();
        let pod = instances(apps, "sealed").pop().unwrap();
        let address = pod["status"]["podIP"].as_str().unwrap();
        let plain = got(apps, &format!("http://{address}:3500/v1.0/metadata"));
        assert!(!plain.contains("done") && !plain.contains("401"), "{plain}");
        let answer = over_tls(address, &name, &certificate);
        assert!(answer.contains("HTTP/1.1 401"), "{answer}");
    });
}

/// What is answered to a call without a token, by a server that has to prove its name.
fn over_tls(address: &str, name: &str, root: &Path) -> String {
    let mut openssl = Command::new("openssl");
    openssl.args(["s_client", "-quiet", "-verify_return_error"]);
    openssl.args(["-verify_hostname", name, "-servername", name]);
    openssl.args(["-connect", &format!("{address}:3500"), "-CAfile"]);
    openssl.arg(root);
    openssl.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut openssl = openssl.spawn().unwrap();
    let call = format!("GET /v1.0/metadata HTTP/1.1\r\nHost: {name}\r\nConnection: close\r\n\r\n");
    openssl
        .stdin
        .take()
        .unwrap()
        .write_all(call.as_bytes())
        .unwrap();
    let answer = openssl.wait_with_output().unwrap();
    String::from_utf8_lossy(&answer.stdout).into_owned()
}

/// What the pod that asked for no daprd gets.
fn got(apps: &Apps<'_>, url: &str) -> String {
    let load = json!({"urls": [url], "rate": 1, "seconds": 1}).to_string();
    let outcome = apps.kube.call("plain", "load", Some(&load)).unwrap();
    let outcome: Value = serde_json::from_str(&outcome).unwrap();
    let failure = outcome["failures"][0].as_str().unwrap_or("done");
    failure
        .replace("Connection refused", "refused")
        .to_lowercase()
}

/// The instance reads secrets where the app's sidecar could, and nowhere else.
fn rights(apps: &Apps<'_>) {
    let own = apps.kube.namespace();
    let account = format!("--as=system:serviceaccount:{own}:vault-shared");
    let others = [CONTROL_PLANE, "kube-system", "default"].into_iter();
    let others = others.flat_map(|it| [(it, "get"), (it, "list")]);
    for (namespace, verb) in others.chain([(own, "list")]) {
        let words = ["auth", "can-i", verb, "secrets", &account];
        let answer = apps.kube.in_namespace(namespace).kubectl(&words).output();
        let answer = String::from_utf8(answer.unwrap().stdout).unwrap();
        assert_eq!(answer.trim(), "no", "{verb} secrets in {namespace}");
    }
}

/// The authority's key is in one Secret, which only sentry may read.
fn no_key(apps: &Apps<'_>) {
    let all = [apps.kube, &apps.kube.control_plane()];
    let all = all.map(|it| it.json(&["get", "configmaps,secrets"]).unwrap());
    for object in all.iter().flat_map(|it| it["items"].as_array().unwrap()) {
        let name = object["metadata"]["name"].as_str().unwrap_or_default();
        let text = object.to_string();
        // Secrets are in Base64: "PRIVATE KEY" in its three positions.
        let keys = [
            "PRIVATE KEY",
            "UFJJVkFURSBLRV",
            "BSSVZBVEUgS0VZ",
            "QUklWQVRFIEtFW",
        ];
        let has_key = keys.iter().any(|key| text.contains(key));
        assert!(
            !has_key || name == "dapr-trust-bundle" && object["kind"] == "Secret",
            "{name}"
        );
    }
}
