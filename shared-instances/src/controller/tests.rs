use serde_json::{Value, json};
use tokio::time::sleep;
use trilby_fake_kube::ApiServer;
use trilby_k8s::testing::scripted_api;
use trilby_shared_instances_core::{ObjectKind, Settings};
use trilby_test_process::Wait;

use super::*;
use crate::fixtures::{app, context_for, context_with_anchors, not_found, with_instance};

fn list(items: &[Value]) -> (u16, Value) {
    let list = json!({"metadata": {"resourceVersion": "1"}, "items": items});
    (200, list)
}

/// Checks that reconciliation continues when a third-party workload kind cannot be listed. Listing
/// fails, for example, if the conversion webhook of the kind's CRD has been removed.
#[tokio::test(start_paused = true)]
async fn unlistable_third_party_kind_does_not_block_reconciliation() {
    let annotations = json!({
        "dapr.io/enabled": "true", "dapr.io/app-id": "checkout", "trilby.dev/mode": "shared-deployment",
    });
    let web = json!({
        "metadata": {"name": "web", "namespace": "shop", "uid": "w"},
        "spec": {"template": {"metadata": {"annotations": annotations}}},
    });
    let script = scripted_api(move |method, path| match method {
        "GET" if path.ends_with("/rollouts") => {
            let message = "conversion webhook failed";
            (
                500,
                json!({"kind": "Status", "code": 500, "message": message}),
            )
        }
        "GET" if path.ends_with("/statefulsets") => list(std::slice::from_ref(&web)),
        "GET" => list(&[]),
        _ => (201, json!({"metadata": {"name": "checkout"}})),
    });
    let running = run(
        context_with_anchors(&script),
        Registry::new(Settings::default()),
        None,
    );
    let wait = Wait::new("the instance is created", Duration::from_mins(1));
    let is_created = async || script.calls().contains(&"POST trilby-shared".to_owned());
    let created = wait.every(Duration::from_secs(1)).holds(is_created);
    tokio::select! {
        () = running => unreachable!("the control loop never returns"),
        created = created => created.unwrap(),
    }
}

/// Checks that an object is not added back to the registry if it was deleted during a
/// reconciliation. In this test, the response to the apply request describes an older state than
/// the delete event.
#[tokio::test]
async fn object_deleted_during_reconciliation_stays_out_of_registry() {
    let object = json!({"metadata": {
        "name": "checkout-shared", "namespace": "shop", "uid": "u",
        "labels": {"trilby.dev/instance": "checkout"},
        "ownerReferences": [
            {"apiVersion": "v1", "kind": "X", "name": "x", "uid": "i", "controller": true},
        ],
    }});
    let response = object.clone();
    let script = scripted_api(move |method, _| match method {
        "GET" => not_found(),
        _ => (200, response.clone()),
    });
    let registry = with_instance(&json!({}), &json!({"app": {"port": 80}}));
    let mut controller = Controller::new(context_with_anchors(&script), registry);
    let account = WatchedKind::Objects(ObjectKind::ServiceAccount);
    let object: DynamicObject = serde_json::from_value(object).unwrap();
    controller.handle_event(account, Ok(Event::Apply(object.clone())));
    let reconciled = controller.start(app()).await;
    controller.handle_event(account, Ok(Event::Delete(object)));
    controller.finish(reconciled);
    assert!(controller.registry.objects(&app()).is_empty());
}

/// A restart of the controller would lose the content of a Secret that it has not restored.
#[tokio::test(start_paused = true)]
async fn restores_a_deleted_secret_at_once() {
    const SECRET: &str = "/api/v1/namespaces/shop/secrets/checkout-shared-token";
    let server = ApiServer::new();
    server.put("/api/v1/namespaces", json!({"metadata": {"name": "shop"}}));
    server.put(
        "/apis/trilby.dev/v1alpha1/namespaces/shop/sharedinstances",
        json!({"metadata": {"name": "checkout"}, "spec": {"replicas": 1}}),
    );
    let registry = Registry::new(Settings::default());
    let running = run(context_for(server.client()), registry, None);
    let deleting = async {
        // By then, only the periodic reconciliations remain.
        sleep(RESYNC_INTERVAL / 2).await;
        let deleted = server.get(SECRET).unwrap();
        server.delete(SECRET);
        sleep(Duration::from_secs(2)).await;
        let restored = server.get(SECRET).expect("the Secret is still missing");
        assert_eq!(restored["data"], deleted["data"]);
    };
    tokio::select! {
        () = running => unreachable!("the control loop never returns"),
        () = deleting => {}
    }
}
