//! A mutating webhook that changes pods as Istio's injector does. Its proxy is the test app, which
//! forwards no traffic and exits as soon as it receives SIGTERM.

use std::{
    io::{BufRead, BufReader, Write},
    net::{TcpListener, TcpStream},
    sync::Arc,
    thread,
};

use anyhow::Result;
use base64::{Engine, engine::general_purpose::STANDARD};
use rustls::{ServerConfig, ServerConnection, StreamOwned, pki_types::PrivatePkcs8KeyDer};
use serde::Deserialize;
use serde_json::{Value, json};
use trilby_e2e::Apps;
use trilby_test_process::until;

use super::TIMEOUT;

/// Pod annotation that selects a native proxy.
pub(super) const NATIVE: &str = "sidecar.istio.io/nativeSidecar";
/// Port on which Istio's proxy container serves the probes of all containers.
pub(super) const PROXY_PORT: u16 = 15020;

/// Serves the webhook until the test exits, and registers it for the apps' namespace.
pub(super) fn install(apps: &Apps<'_>) {
    let identity = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let key = PrivatePkcs8KeyDer::from(identity.signing_key.serialize_der());
    let tls =
        ServerConfig::builder_with_provider(rustls::crypto::aws_lc_rs::default_provider().into())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth();
    let tls = Arc::new(
        tls.with_single_cert(vec![identity.cert.der().clone()], key.into())
            .unwrap(),
    );
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("https://{}", listener.local_addr().unwrap());
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let tls = tls.clone();
            thread::spawn(move || respond(client, tls));
        }
    });
    register(
        apps,
        &json!({"url": url, "caBundle": STANDARD.encode(identity.cert.pem())}),
    );
    until("the API server calls the webhook", TIMEOUT, || {
        let dry_run = ["run", "probe", "--image=none", "--dry-run=server"];
        // The response is a Pod Security error, which names the pod's containers.
        let response = apps
            .kube
            .run(&dry_run)
            .unwrap_or_else(|error| format!("{error:#}"));
        Ok(response.contains("istio-proxy").then_some(()))
    })
    .unwrap();
}

/// Creates the webhook's configuration. As with Istio, its name sorts after the name of Trilby's
/// webhook, so the API server calls it later.
fn register(apps: &Apps<'_>, client: &Value) {
    let name = apps.kube.namespace();
    let uid = &apps.kube.json(&["get", "namespace", name]).unwrap()["metadata"]["uid"];
    let configuration = json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "MutatingWebhookConfiguration",
        "metadata": {
            "name": format!("istio-{name}"),
            "ownerReferences": [{"apiVersion": "v1", "kind": "Namespace", "name": name, "uid": uid}],
        },
        "webhooks": [{
            "name": "sidecar-injector.istio.io", "clientConfig": client,
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": name}},
            "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"], "operations": ["CREATE"]}],
            "sideEffects": "None", "admissionReviewVersions": ["v1"],
        }],
    });
    apps.kube.apply(&configuration.to_string()).unwrap();
}

fn respond(client: TcpStream, tls: Arc<ServerConfig>) -> Result<()> {
    client.set_read_timeout(Some(TIMEOUT))?;
    let mut stream = BufReader::new(StreamOwned::new(ServerConnection::new(tls)?, client));
    let mut head = (&mut stream).lines().map_while(Result::ok);
    head.find(String::is_empty);
    let mut review = Value::deserialize(&mut serde_json::Deserializer::from_reader(&mut stream))?;
    let request = review["request"].take();
    let patch = json_patch::diff(&request["object"], &with_proxy(request["object"].clone()));
    review["response"] = json!({"uid": request["uid"], "allowed": true, "patchType": "JSONPatch",
        "patch": STANDARD.encode(serde_json::to_vec(&patch)?)});
    let body = review.to_string();
    let head = "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Type: application/json";
    write!(
        stream.get_mut(),
        "{head}\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    )?;
    // Closing the socket with unread data would reset the connection.
    std::io::copy(&mut stream, &mut std::io::sink())?;
    Ok(())
}

/// Adds the proxy as the last container, or as the first init container if it is native. Redirects
/// every HTTP probe to the proxy.
fn with_proxy(mut pod: Value) -> Value {
    let app = &pod["spec"]["containers"][0];
    let mut proxy = json!({"name": "istio-proxy", "args": [format!("--app-port={PROXY_PORT}")],
        "image": app["image"], "securityContext": app["securityContext"]});
    let mut list = |name| match pod["spec"][name].take() {
        Value::Array(containers) => containers,
        _ => Vec::new(),
    };
    let mut init_containers = list("initContainers");
    let mut containers = list("containers");
    for container in init_containers.iter_mut().chain(&mut containers) {
        for probe in ["startupProbe", "readinessProbe", "livenessProbe"] {
            if let Some(request) = container.pointer_mut(&format!("/{probe}/httpGet")) {
                *request = json!({"path": "/healthz", "port": PROXY_PORT});
            }
        }
    }
    if pod["metadata"]["annotations"][NATIVE] == "true" {
        proxy["restartPolicy"] = "Always".into();
        init_containers.insert(0, proxy);
    } else {
        containers.push(proxy);
    }
    pod["spec"]["initContainers"] = init_containers.into();
    pod["spec"]["containers"] = containers.into();
    pod
}
