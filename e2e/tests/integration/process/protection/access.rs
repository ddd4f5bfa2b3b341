//! Tests of API tokens and access-control rules.

use super::*;

#[test]
#[ignore = "needs kube-apiserver and daprd"]
fn daprd_never_starts_with_an_empty_token() {
    let cluster = ControlPlane::start();
    let cases = [
        ("empty-api", "dapr.io/api-token-secret", "", false),
        ("empty-app", "dapr.io/app-token-secret", "", false),
        ("correct", "dapr.io/api-token-secret", "made-up", true),
    ];
    for (app, annotation, token, _) in cases {
        apply_secret(&cluster, app, "token", token);
        add_pod(&cluster, app, annotation, app);
    }
    await_pod_watch(&cluster, "correct");
    for (app, annotation, _, expected) in cases {
        let (mut daprd, port) = cluster.daprd(app, &[]);
        assert_eq!(starts(&mut daprd, port), expected, "{app}");
        assert_eq!(daprd.log().contains(annotation), !expected, "{app}");
    }
}

/// Waits until the operator knows the pod of `app`, and with it all earlier pods.
fn await_pod_watch(cluster: &ControlPlane, app: &str) {
    let mut store = component("state.in-memory", &json!([]));
    store["scopes"] = json!([app]);
    apply(cluster, "Component", "store", store);
    cluster.await_status("component/store", "all apps in scopes exist");
}

#[test]
#[ignore = "needs kube-apiserver and daprd"]
fn denial_without_a_verb_applies_to_http_calls() {
    let cluster = ControlPlane::start();
    let policy = json!({
        "appId": "caller", "namespace": "default", "trustDomain": "public", "defaultAction": "allow",
        "operations": [
            {"name": "/admin", "action": "deny"},
            {"name": "/orders", "action": "deny", "httpVerb": ["DELETE"]},
        ],
    });
    let spec = json!({
        "accessControl": {"defaultAction": "deny", "policies": [policy]},
        "nameResolution": resolver(&cluster),
    });
    apply(&cluster, "Configuration", "secure", json!({"spec": spec}));
    add_pod(&cluster, "caller", "dapr.io/config", "secure");
    add_pod(&cluster, "orders", "dapr.io/config", "secure");
    cluster.await_status("configuration/secure", "NoProblem");
    let app = serve_app();
    let (mut orders, port) = cluster.daprd("orders", &["--config=secure", &app]);
    assert!(starts(&mut orders, port), "{}", orders.log());
    let (mut caller, port) = cluster.daprd("caller", &["--config=secure"]);
    assert!(starts(&mut caller, port), "{}", caller.log());

    let invoke = |method| call(port, &format!("invoke/orders/method/{method}"), "");
    assert_eq!(["orders", "admin"].map(invoke), [Some(200), Some(403)]);
}
