//! Tests that a Component with a missing Secret affects no other Component.

use std::time::Duration;

use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::json;
use trilby_e2e::{Kube, modes::describe_namespace, pod};
use trilby_test_process::until;

use crate::cluster::{late, stage::without_apps};

/// Timeout for a rotated Secret to arrive. Sidecars list their Components once a minute.
const TIMEOUT: Duration = Duration::from_mins(3);

/// The URL at which a sidecar reaches its own app.
const APP: &str = "http://localhost:3000";

#[test]
#[ignore = "needs the local cluster"]
fn rotated_secret_arrives_while_other_secrets_are_missing() {
    without_apps(|_, apps| {
        let kube = apps.kube;
        for (name, url) in [("deleted", APP), ("rotated", "http://localhost:1")] {
            apply_secret(kube, name, url);
            apply_binding(kube, name);
        }
        late::start(apps, "running", "");
        let wait = [
            "wait",
            "components",
            "--all",
            "--for=condition=SecretsResolved",
            "--timeout=2m",
        ];
        kube.run(&wait).unwrap();
        let running = pod(kube, "running").unwrap();
        let call = |binding: &str| kube.call(&running, &format!("binding/{binding}/hello"), None);
        assert!(call("rotated").is_err());

        kube.run(&["delete", "secret", "deleted"]).unwrap();
        apply_secret(kube, "rotated", APP);
        late::start(apps, "new", "");
        let rotated = until("the rotated Secret arrives", TIMEOUT, || {
            Ok(call("rotated").ok())
        });
        rotated.unwrap_or_else(|error| panic!("{error:#}\n{}", describe_namespace(apps)));

        apply_secret(kube, "created", APP);
        apply_binding(kube, "created");
        until("a new Component arrives", TIMEOUT, || {
            Ok(call("created").ok())
        })
        .unwrap();
        assert_eq!(call("deleted").unwrap(), running);
    });
}

fn apply_secret(kube: &Kube, name: &str, url: &str) {
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": name},
        "data": {"url": STANDARD.encode(url)},
    });
    kube.apply(&secret.to_string()).unwrap();
}

/// Applies an HTTP binding that reads its URL from the Secret of the same name.
fn apply_binding(kube: &Kube, name: &str) {
    let url = json!({"name": "url", "secretKeyRef": {"name": name, "key": "url"}});
    let component = json!({
        "apiVersion": "dapr.io/v1alpha1", "kind": "Component", "metadata": {"name": name},
        "spec": {"type": "bindings.http", "version": "v1", "metadata": [url]},
    });
    kube.apply(&component.to_string()).unwrap();
}
