use std::time::Duration;

use rstest::rstest;
use serde_json::{Value, json};
use trilby_k8s::testing::{Script, scripted_api};
use trilby_shared_instances_core::WatchedKind;

use super::*;
use crate::fixtures::{APPLY, app, context_with_anchors, job, not_found, with_instance};
use crate::reconcile::{Reconciled, State, reconcile};

/// Returns an object whose controller has the UID `owner`. The instance's UID is `i`.
fn object(owner: &str) -> Value {
    let controller = json!({
        "apiVersion": "trilby.dev/v1alpha1", "kind": "SharedInstance", "name": "checkout",
        "uid": owner, "controller": true,
    });
    json!({"metadata": {"name": "x", "uid": "u", "ownerReferences": [controller]}})
}

async fn apply(script: &Script) -> Reconciled {
    let registry = with_instance(&json!({}), &json!({"app": {"port": 80}}));
    reconcile(
        context_with_anchors(script),
        app(),
        job(&registry),
        State::default(),
    )
    .await
}

/// Returns the kinds that were applied, in order. The last entry is the status update.
fn applied(script: &Script) -> Vec<String> {
    let calls = script.calls().into_iter().zip(script.bodies());
    let applied = calls.filter(|(call, _)| call == APPLY);
    applied
        .map(|(_, body)| body["kind"].as_str().unwrap().to_owned())
        .collect()
}

fn conditions(script: &Script) -> Vec<(String, String)> {
    let status = script.bodies().pop().unwrap()["status"]["conditions"].clone();
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let all = status.as_array().unwrap().iter();
    all.map(|condition| (text(&condition["type"]), text(&condition["reason"])))
        .collect()
}

#[tokio::test]
async fn applies_dependencies_before_pods() {
    let script = scripted_api(|method, _| match method {
        "GET" => not_found(),
        _ => (200, object("i")),
    });
    let done = apply(&script).await;
    let expected = [
        "Secret",
        "ServiceAccount",
        "Role",
        "RoleBinding",
        "Lease",
        "ConfigMap",
        "Service",
        "Service",
        "Service",
        "Service",
        "NetworkPolicy",
        "PodDisruptionBudget",
        "Deployment",
        "SharedInstance",
    ];
    assert_eq!(applied(&script), expected);
    let month = Duration::from_hours(30 * 24);
    assert_eq!(
        done.result.unwrap(),
        Some(month),
        "expected a requeue for the next token rotation"
    );
}

#[rstest]
#[case::service("/services/checkout-shared-app", &["Secret", "SharedInstance"])]
#[case::secret("/secrets/checkout-shared-token", &["SharedInstance"])]
#[case::account("/serviceaccounts/checkout-shared", &["Secret", "SharedInstance"])]
#[tokio::test]
async fn applies_no_objects_while_a_name_is_taken(
    #[case] taken: &'static str,
    #[case] expected: &[&str],
) {
    let script = scripted_api(move |method, path| match method {
        "GET" if path.ends_with(taken) => (200, object("someone")),
        "GET" => not_found(),
        _ => (200, object("i")),
    });
    let done = apply(&script).await;
    assert_eq!(applied(&script), expected);
    assert_eq!(done.result.unwrap(), Some(BLOCKED_RETRY_INTERVAL));
    assert!(conditions(&script).contains(&("Conflict".to_owned(), "NameTaken".to_owned())));
}

#[tokio::test]
async fn adopts_restored_objects() {
    let labels = json!({"trilby.dev/instance": "checkout"});
    let restored = json!({"metadata": {"name": "x", "uid": "u", "labels": labels}});
    let script = scripted_api(move |_, _| (200, restored.clone()));
    apply(&script).await;
    assert_eq!(applied(&script).len(), 14);
    let is_adoption = |body: &&Value| {
        body["kind"].is_null() && body["metadata"]["ownerReferences"][0]["uid"] == "i"
    };
    assert_eq!(script.bodies().iter().filter(is_adoption).count(), 13);
}

#[tokio::test]
async fn quotes_the_event_of_a_daemon_set_whose_pods_are_rejected() {
    let mut registry = with_instance(&json!({}), &json!({"strategy": "DaemonSet"}));
    let mut daemon_set = object("i");
    daemon_set["metadata"]["name"] = "checkout-shared".into();
    daemon_set["metadata"]["namespace"] = "shop".into();
    daemon_set["metadata"]["labels"] = json!({"trilby.dev/instance": "checkout"});
    daemon_set["status"] = json!({"desiredNumberScheduled": 1});
    registry.apply(WatchedKind::Objects(ObjectKind::DaemonSet), &daemon_set);
    let event = json!({"metadata": {}, "involvedObject": {}, "message": "exceeded quota"});
    let script = scripted_api(move |_, path| {
        if path.contains("/events") {
            (200, json!({"metadata": {}, "items": [event]}))
        } else {
            (200, object("i"))
        }
    });
    reconcile(
        context_with_anchors(&script),
        app(),
        job(&registry),
        State::default(),
    )
    .await;
    let ready = &script.bodies().pop().unwrap()["status"]["conditions"][0];
    assert_eq!(ready["reason"], "PodsRejected");
    assert!(
        ready["message"]
            .as_str()
            .unwrap()
            .ends_with(": exceeded quota"),
        "{ready}"
    );
}

#[tokio::test]
async fn reapplies_objects_that_instance_owns() {
    let script = scripted_api(|method, path| match method {
        "GET" if path.contains("/secrets/") => not_found(),
        _ => (200, object("i")),
    });
    apply(&script).await;
    assert_eq!(applied(&script).len(), 14);
}

#[tokio::test]
async fn reports_api_rejection_in_status_and_returns_it() {
    let rejection = json!({
        "kind": "Status", "code": 422, "reason": "Invalid", "message": "affinity makes no sense",
    });
    let script = scripted_api(move |method, path| match (method, path) {
        ("GET", _) => not_found(),
        (_, path) if path.contains("/deployments/") => (422, rejection.clone()),
        _ => (200, object("i")),
    });
    let done = apply(&script).await;
    assert!(matches!(done.result, Err(ReconcileError::Api { .. })));
    let status = script.bodies().pop().unwrap()["status"].clone();
    let message = status["conditions"][0]["message"].as_str().unwrap();
    assert!(
        message.starts_with("failed to apply Deployment checkout-shared"),
        "{message}"
    );
    assert!(message.contains("affinity makes no sense"), "{message}");
}

#[tokio::test]
async fn restores_a_deleted_secret() {
    let registry = with_instance(&json!({}), &json!({}));
    let mut state = State::default();
    let mut secrets = Vec::new();
    for _ in 0..2 {
        let script = scripted_api(|method, _| match method {
            "GET" => not_found(),
            _ => (200, object("i")),
        });
        let context = context_with_anchors(&script);
        state = reconcile(context, app(), job(&registry), state).await.state;
        let bodies = script.bodies().into_iter();
        secrets.extend(bodies.filter(|body| body["kind"] == "Secret"));
    }
    assert_eq!(secrets.len(), 2);
    assert_eq!(secrets[0], secrets[1]);
}
