use serde_json::{Value, json};
use trilby_k8s::testing::answers;
use trilby_shared_instances_core::{ObjectKind, Settings};

use super::*;
use crate::fixtures::{anchored, app, not_found, with_instance};

fn list(items: &[Value]) -> (u16, Value) {
    let list = json!({"metadata": {"resourceVersion": "1"}, "items": items});
    (200, list)
}

/// As after the removal of whoever converted them.
#[tokio::test(start_paused = true)]
async fn a_kind_of_others_that_can_not_be_listed_stops_no_instance() {
    let annotations = json!({
        "dapr.io/enabled": "true", "dapr.io/app-id": "checkout", "trilby.dev/mode": "shared-deployment",
    });
    let web = json!({
        "metadata": {"name": "web", "namespace": "shop", "uid": "w"},
        "spec": {"template": {"metadata": {"annotations": annotations}}},
    });
    let script = answers(move |method, path| match method {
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
    let running = run(anchored(&script), Registry::new(Settings::default()), None);
    let made = async {
        while !script.calls().contains(&"POST trilby-shared".to_owned()) {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    };
    tokio::select! {
        () = running => unreachable!("it runs for ever"),
        made = tokio::time::timeout(Duration::from_mins(1), made) => made.unwrap(),
    }
}

/// What the API server answered is older than what was heard since.
#[tokio::test]
async fn what_was_deleted_while_it_was_applied_does_not_come_back() {
    let object = json!({"metadata": {
        "name": "checkout-shared", "namespace": "shop", "uid": "u",
        "labels": {"trilby.dev/instance": "checkout"},
        "ownerReferences": [
            {"apiVersion": "v1", "kind": "X", "name": "x", "uid": "i", "controller": true},
        ],
    }});
    let known = object.clone();
    let script = answers(move |method, _| match method {
        "GET" => not_found(),
        _ => (200, known.clone()),
    });
    let registry = with_instance(&json!({}), &json!({"app": {"port": 80}}));
    let mut controller = Controller::new(anchored(&script), registry);
    let account = Source::Objects(ObjectKind::ServiceAccount);
    let object: DynamicObject = serde_json::from_value(object).unwrap();
    controller.handle_event(account, Ok(Event::Apply(object.clone())));
    let reconciled = controller.start(app()).await;
    controller.handle_event(account, Ok(Event::Delete(object)));
    controller.finish(reconciled);
    assert!(controller.registry.objects(&app()).is_empty());
}
