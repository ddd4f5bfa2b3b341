//! Tests what the role `dapr-tenant` allows, on the real API server.

use serde_json::{Value, json};
use trilby_e2e::Apps;

use super::{wait_for_reason, with_gateway};
use crate::cluster::{ecosystem::wait_until, keys::manifest};

#[test]
#[ignore = "needs the local cluster"]
fn tenant_uses_dapr_but_cannot_reach_its_pods() {
    with_gateway(&[], |apps, _| {
        let binding = [
            "create",
            "rolebinding",
            "tenant",
            "--clusterrole=dapr-tenant",
            "--user=tenant",
        ];
        apps.kube.run(&binding).unwrap();
        let apply = |object: &str| {
            apps.kube
                .run_with_stdin(&["apply", "--as=tenant", "--filename=-"], object)
        };
        let key = manifest("own", &json!({"appId": "orders", "receive": {}}));
        wait_until(apps, "the tenant creates a key", || apply(&key).is_ok());
        wait_for_reason(apps, "own", "Ready", "Issued");
        apps.kube
            .run(&["get", "secret", "own", "--as=tenant"])
            .unwrap();
        apply(&secret("password", "Opaque")).unwrap();
        apply(&component("pubsub.in-memory", &json!([]))).unwrap();

        for (object, expected) in [
            (
                manifest("wide", &json!({"appId": "orders", "allow": ["Urls"]})),
                "spec.allow",
            ),
            (
                component("bindings.http", &json!([])),
                "this type of Component",
            ),
            (
                component(
                    &"secretstores.kubernetes".replace('k', "\u{212a}"),
                    &json!([]),
                ),
                "this type of Component",
            ),
            (
                component(
                    "pubsub.redis",
                    &json!([{"name": "redisHost", "envRef": "HOME"}]),
                ),
                "envRef",
            ),
            (
                component(
                    "pubsub.jetstream",
                    &json!([{"name": "tls_client_key", "value": "/dev/zero"}]),
                ),
                "tls_client_key",
            ),
            (
                secret("minted", "kubernetes.io/service-account-token"),
                "credentials of daprd",
            ),
            (
                secret("orders-shared-token", "Opaque"),
                "credentials of daprd",
            ),
        ] {
            let error = apply(&object).unwrap_err().to_string();
            assert!(error.contains(expected), "{object}: {error}");
        }
        assert_has_no_access_to_pods(apps);
    });
}

fn assert_has_no_access_to_pods(apps: &Apps<'_>) {
    for request in [
        "list pods",
        "create pods",
        "get pods --subresource=log",
        "create pods --subresource=exec",
        "create pods --subresource=portforward",
        "patch deployments",
        "patch sharedinstances",
        "patch apikeys --subresource=status",
        "patch configurations",
    ] {
        let mut can_i = apps.kube.kubectl(&["auth", "can-i", "--as=tenant"]);
        assert_eq!(
            can_i.args(request.split(' ')).output().unwrap().stdout,
            b"no\n",
            "{request}"
        );
    }
}

fn secret(name: &str, type_: &str) -> String {
    let metadata = json!({"name": name, "annotations": {"kubernetes.io/service-account.name": "orders-shared"}});
    json!({"apiVersion": "v1", "kind": "Secret", "type": type_, "metadata": metadata}).to_string()
}

fn component(type_: &str, metadata: &Value) -> String {
    json!({
        "apiVersion": "dapr.io/v1alpha1", "kind": "Component", "metadata": {"name": "own"},
        "spec": {"type": type_, "version": "v1", "metadata": metadata},
    })
    .to_string()
}
