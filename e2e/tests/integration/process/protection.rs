//! Tests that an unmodified daprd never runs without the protection that its resources ask for.

mod access;
mod guards;

use std::{
    fs,
    io::{BufRead, BufReader, Write},
    net::TcpListener,
    thread,
    time::Duration,
};

use serde_json::{Value, json};
use trilby_test_http::{Http, local_url};
use trilby_test_process::{Process, until};

use super::control_plane::ControlPlane;

const TIMEOUT: Duration = Duration::from_secs(90);
const KEY: &str = "00112233445566778899aabbccddeeff";
const CARD: &str = "made-up-card-number";

#[test]
#[ignore = "needs kube-apiserver and daprd"]
fn daprd_never_stores_plain_text_in_an_encrypted_store() {
    let cluster = ControlPlane::start();
    let file = cluster.folder.path().join("secrets.json");
    fs::write(&file, json!({"keys": {"primary": KEY}}).to_string()).unwrap();
    let metadata =
        json!([{"name": "secretsFile", "value": file}, {"name": "multiValued", "value": "true"}]);
    apply(
        &cluster,
        "Component",
        "vault",
        component("secretstores.local.file", &metadata),
    );
    apply_secret(&cluster, "keys", "primary", KEY);

    // `None` stands for a daprd that exits.
    let cases = [
        (
            "correct",
            "vault",
            "primaryEncryptionKey",
            "primary",
            Some(204),
        ),
        (
            "key-in-vault",
            "vault",
            "primaryEncryptionKey",
            "misspelled",
            None,
        ),
        (
            "key-in-secret",
            "kubernetes",
            "primaryEncryptionKey",
            "misspelled",
            Some(500),
        ),
        (
            "setting",
            "vault",
            "primaryEncryptionkey",
            "primary",
            Some(500),
        ),
        (
            "no-built-in-store",
            "kubernetes",
            "primaryEncryptionKey",
            "primary",
            Some(500),
        ),
    ];
    for (app, store, setting, key, _) in cases {
        let metadata = json!([
            {"name": "connectionString", "value": cluster.folder.path().join(format!("{app}.db"))},
            {"name": setting, "secretKeyRef": {"name": "keys", "key": key}},
        ]);
        let mut fields = component("state.sqlite", &metadata);
        fields["auth"] = json!({"secretStore": store});
        fields["scopes"] = json!([app]);
        apply(&cluster, "Component", app, fields);
        let annotation = (app == "no-built-in-store").then_some("true");
        add_pod(
            &cluster,
            app,
            "dapr.io/disable-builtin-k8s-secret-store",
            annotation.unwrap_or("false"),
        );
    }
    cluster.await_status("component/no-built-in-store", "SecretsResolved");
    let outcomes = cases.map(|(app, ..)| {
        let (mut daprd, port) = cluster.daprd(app, &[]);
        let state = json!([{"key": "card", "value": CARD}]).to_string();
        let status = starts(&mut daprd, port).then(|| call(port, &format!("state/{app}"), &state));
        let files =
            ["db", "db-wal"].map(|suffix| cluster.folder.path().join(format!("{app}.{suffix}")));
        let stored = files
            .map(|file| fs::read(file).unwrap_or_default())
            .concat();
        (
            app,
            status.flatten(),
            String::from_utf8_lossy(&stored).contains(CARD),
        )
    });
    assert_eq!(
        outcomes,
        cases.map(|(app, .., status)| (app, status, false))
    );
}

#[test]
#[ignore = "needs kube-apiserver and daprd"]
fn daprd_never_starts_without_middleware_that_checks_requests() {
    let mut cluster = ControlPlane::start();
    let require = |type_: &str| {
        let handlers = json!([{"name": "absent", "type": type_}]);
        let spec = json!({"spec": {"httpPipeline": {"handlers": handlers}}});
        apply(&cluster, "Configuration", "secure", spec);
    };
    require("middleware.http.routeralias");
    add_pod(&cluster, "app", "dapr.io/config", "secure");
    cluster.await_status("configuration/secure", "MiddlewareNotFound");
    let (mut running, running_port) = cluster.daprd("app", &["--config=secure"]);
    assert!(starts(&mut running, running_port), "{}", running.log());
    await_later_change(&cluster, &running, "first");

    require("middleware.http.bearer");
    cluster.await_status("configuration/secure", "requests would pass unchecked");
    let (mut new, port) = cluster.daprd("app", &["--config=secure"]);
    assert!(!starts(&mut new, port), "daprd runs without its middleware");
    assert!(
        new.log().contains("requests would pass unchecked"),
        "{}",
        new.log()
    );

    cluster.restart_operator();
    await_later_change(&cluster, &running, "second");
    assert_eq!(call(running_port, "healthz", ""), Some(204));
    assert!(
        !running.log().contains("triggering SIGHUP"),
        "{}",
        running.log()
    );
}

/// Adds a state store and waits until daprd has it.
fn await_later_change(cluster: &ControlPlane, daprd: &Process, name: &str) {
    apply(
        cluster,
        "Component",
        name,
        component("state.in-memory", &json!([])),
    );
    let line = format!("Component updated: {name} ");
    let is_loaded = || Ok(daprd.log().contains(&line).then_some(()));
    until("daprd loads another Component", TIMEOUT, is_loaded).unwrap();
}

/// Waits until daprd is ready or has exited. Returns true if it is ready.
fn starts(daprd: &mut Process, port: u16) -> bool {
    let outcome = until("daprd starts or exits", TIMEOUT, || {
        if daprd.check_alive().is_err() {
            return Ok(Some(false));
        }
        Ok((call(port, "healthz", "") == Some(204)).then_some(true))
    });
    outcome.unwrap_or_else(|error| panic!("{error:#}\n{}", daprd.log()))
}

/// Returns the status of a GET request, or of a POST request if there is a body.
fn call(port: u16, path: &str, body: &str) -> Option<u16> {
    let method = if body.is_empty() { "GET" } else { "POST" };
    let url = local_url(port, &format!("/v1.0/{path}"));
    let response = Http::with_timeout(TIMEOUT).send_blocking(method, &url, body);
    response.ok().map(|response| response.status)
}

fn component(type_: &str, metadata: &Value) -> Value {
    json!({"spec": {"type": type_, "version": "v1", "metadata": metadata}})
}

fn apply(cluster: &ControlPlane, kind: &str, name: &str, mut fields: Value) {
    fields["apiVersion"] = "dapr.io/v1alpha1".into();
    fields["kind"] = kind.into();
    fields["metadata"] = json!({"name": name});
    cluster.api.apply(name, &fields.to_string()).unwrap();
}

fn apply_secret(cluster: &ControlPlane, name: &str, key: &str, value: &str) {
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": {key: value},
    });
    cluster.api.apply("secret", &secret.to_string()).unwrap();
}

/// Starts an app that responds to each request with its path. Returns daprd's flag for its port.
fn serve_app() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let flag = format!("--app-port={}", listener.local_addr().unwrap().port());
    thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            let mut lines = BufReader::new(&client).lines().map_while(Result::ok);
            let request = lines.next().unwrap_or_default();
            // daprd also connects without a request, to see whether the port is open.
            if lines.any(|line| line.is_empty()) {
                let path = request.split(' ').nth(1).unwrap();
                let _ = write!(client, "HTTP/1.0 200 OK\r\n\r\n{path}");
            }
        }
    });
    flag
}

/// Returns a `nameResolution` with which sidecars find each other without DNS.
fn resolver(cluster: &ControlPlane) -> Value {
    let file = json!({"connectionString": cluster.folder.path().join("hosts.db")});
    json!({"component": "sqlite", "version": "v1", "configuration": file})
}

fn add_pod(cluster: &ControlPlane, app: &str, annotation: &str, value: &str) {
    let account =
        json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default"}});
    cluster.api.apply("account", &account.to_string()).unwrap();
    let annotations = json!({"dapr.io/enabled": "true", "dapr.io/app-id": app, annotation: value});
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": app, "labels": {"dapr.io/app-id": app}, "annotations": annotations},
        "spec": {"containers": [{"name": "daprd", "image": "daprd"}]},
    });
    cluster.api.apply("pod", &pod.to_string()).unwrap();
}
