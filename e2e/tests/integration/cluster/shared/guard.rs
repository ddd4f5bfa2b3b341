//! Tests what unauthorized pods and users can do with a shared instance.

use std::{
    fs,
    io::Write,
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

use serde_json::{Value, json};
use trilby_e2e::{
    Apps, CONTROL_PLANE,
    modes::{TestApp, rolled_out},
};
use trilby_test_process::until;

use super::{SHARED, instances};
use crate::cluster::stage::{with_resources, without_apps};

/// The manifest of a shared instance that serves its API over TLS. No app is attached to the
/// instance.
const SEALED: &str = "\
apiVersion: trilby.dev/v1alpha1
kind: SharedInstance
metadata: {name: sealed}
spec:
  annotations: {trilby.dev/api-tls-secret: sealed-tls}
";

/// The instance must also protect itself on a cluster that enforces no `NetworkPolicy`.
const ALLOW_ALL: &str = "
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: allow-all}
spec: {podSelector: {}, ingress: [{}]}
";

#[test]
#[ignore = "needs the local cluster"]
fn other_pods_are_denied_and_no_private_key_is_exposed() {
    with_resources(|_, apps| {
        apps.plain().unwrap();
        apps.kube.apply(ALLOW_ALL).unwrap();
        TestApp::new("vault", SHARED).up(apps).unwrap();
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
            let result = probe(apps, &url);
            println!("{port}{path}: {result}");
            assert!(result.contains(expected), "{url}: {result}");
        }
        assert_secret_access_is_limited(apps);
        assert_no_exposed_key(apps);
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn creating_an_instance_requires_permission_for_pods_and_services() {
    without_apps(|_, apps| {
        let exposed = tempfile::NamedTempFile::new().unwrap();
        let manifest = SEALED.replace("sealed", "exposed") + "  service: {type: NodePort}";
        fs::write(&exposed, manifest).unwrap();
        let create = |args: String| {
            let mut kubectl = apps.kube.kubectl(&["create"]);
            let result = kubectl.args(args.split(' ')).output().unwrap();
            String::from_utf8_lossy(&[result.stdout, result.stderr].concat()).into_owned()
        };
        let user = "tenant";
        for (resource, expected) in [
            ("sharedinstances", "requires permission to create pods"),
            ("pods", "requires permission to create Services"),
            ("services", "exposed created"),
        ] {
            let name = format!("{user}-{resource}");
            create(format!("role {name} --verb=create --resource={resource}"));
            create(format!("rolebinding {name} --role={name} --user={user}"));
            let args = format!(
                "--as={user} --dry-run=server -f={}",
                exposed.path().display()
            );
            let has_expected_output = || Ok(create(args.clone()).contains(expected).then_some(()));
            until(expected, Duration::from_mins(1), has_expected_output).unwrap();
        }
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn api_ports_serve_tls_from_the_named_secret() {
    without_apps(|_, apps| {
        let folder = tempfile::tempdir().unwrap();
        let [certificate, key] = ["tls.crt", "tls.key"].map(|name| folder.path().join(name));
        let name = format!("sealed-shared.{}.svc.cluster.local", apps.kube.namespace());
        let signed = rcgen::generate_simple_self_signed([name.clone()]).unwrap();
        std::fs::write(&certificate, signed.cert.pem()).unwrap();
        std::fs::write(&key, signed.signing_key.serialize_pem()).unwrap();
        let args = ["create", "secret", "tls", "sealed-tls"];
        let files = [
            format!("--cert={}", certificate.display()),
            format!("--key={}", key.display()),
        ];
        let files = files.each_ref().map(String::as_str);
        apps.kube.run(&[&args[..], &files].concat()).unwrap();
        apps.kube.apply(SEALED).unwrap();
        apps.plain().unwrap();
        let ready = [
            "wait",
            "--for=condition=Ready",
            "shared/sealed",
            "--timeout=2m",
        ];
        apps.kube.run(&ready).unwrap();
        // The kubelet may briefly overwrite the first probe result with an older status.
        rolled_out(apps, "deployment/sealed-shared").unwrap();
        let pod = instances(apps, "sealed").pop().unwrap();
        let address = pod["status"]["podIP"].as_str().unwrap();
        let plain = probe(apps, &format!("http://{address}:3500/v1.0/metadata"));
        assert!(!plain.contains("done") && !plain.contains("401"), "{plain}");
        let response = over_tls(address, &name, &certificate);
        assert!(response.contains("HTTP/1.1 401"), "{response}");
    });
}

/// Sends a request over TLS without an API token, and returns the raw response. The server's
/// certificate must be valid for `name`.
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
    let response = openssl.wait_with_output().unwrap();
    String::from_utf8_lossy(&response.stdout).into_owned()
}

/// Requests `url` from inside the pod `plain`, which has no daprd. Returns `done` on success, or
/// the error message in lowercase.
fn probe(apps: &Apps<'_>, url: &str) -> String {
    let load = json!({"urls": [url], "rate": 1, "seconds": 1}).to_string();
    let outcome = apps.kube.call("plain", "load", Some(&load)).unwrap();
    let outcome: Value = serde_json::from_str(&outcome).unwrap();
    let failure = outcome["failures"][0].as_str().unwrap_or("done");
    failure
        .replace("Connection refused", "refused")
        .to_lowercase()
}

/// Asserts that the shared instance cannot read Secrets in other namespaces, and cannot list
/// Secrets in its own namespace. A regular sidecar has the same restrictions.
fn assert_secret_access_is_limited(apps: &Apps<'_>) {
    let own = apps.kube.namespace();
    let account = format!("--as=system:serviceaccount:{own}:vault-shared");
    let others = [CONTROL_PLANE, "kube-system", "default"].into_iter();
    let others = others.flat_map(|namespace| [(namespace, "get"), (namespace, "list")]);
    for (namespace, verb) in others.chain([(own, "list")]) {
        let args = ["auth", "can-i", verb, "secrets", &account];
        let response = apps.kube.in_namespace(namespace).kubectl(&args).output();
        let response = String::from_utf8(response.unwrap().stdout).unwrap();
        assert_eq!(response.trim(), "no", "{verb} secrets in {namespace}");
    }
}

/// Asserts that no `ConfigMap` or Secret contains a private key, except the trust bundle Secret. That
/// Secret holds the CA's key, and only sentry may read it.
fn assert_no_exposed_key(apps: &Apps<'_>) {
    let all = [apps.kube, &apps.kube.control_plane()];
    let all = all.map(|kube| kube.json(&["get", "configmaps,secrets"]).unwrap());
    for object in all
        .iter()
        .flat_map(|list| list["items"].as_array().unwrap())
    {
        let name = object["metadata"]["name"].as_str().unwrap_or_default();
        let text = object.to_string();
        // Secrets are base64-encoded, so also match "PRIVATE KEY" at each of its three alignments.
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
