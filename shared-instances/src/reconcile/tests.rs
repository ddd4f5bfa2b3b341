use rstest::rstest;
use trilby_k8s::testing::{Script, answers};
use trilby_shared_instances_core::{BoundKind, Registry, Source};

use super::*;
use crate::fixtures::{APPLY, anchored, app, job, not_found, unanchored, with_instance};

const MERGE: &str = "PATCH application/merge-patch+json trilby-shared";

fn with_workload() -> Registry {
    let mut registry = Registry::default();
    let object = json!({
        "metadata": {"name": "web", "namespace": "shop", "uid": "w"},
        "spec": {"template": {"metadata": {"annotations": {
            "dapr.io/enabled": "true", "dapr.io/app-id": "checkout",
            "trilby.dev/mode": "shared-deployment",
        }}}},
    });
    registry.apply(Source::Workloads(BoundKind::Deployment), &object);
    registry
}

async fn reconciled(
    registry: &Registry,
    answer: impl Fn(&str, &str) -> (u16, Value) + Send + Sync + 'static,
) -> (Script, Reconciled) {
    let script = answers(answer);
    let done = reconcile(unanchored(&script), app(), job(registry), State::default()).await;
    (script, done)
}

#[rstest]
#[case::made(201)]
#[case::someone_was_faster(409)]
#[tokio::test]
async fn an_instance_is_created_and_never_written_over(#[case] code: u16) {
    let (script, done) = reconciled(&with_workload(), move |_, path| {
        assert!(
            path.ends_with("/trilby.dev/v1alpha1/namespaces/shop/sharedinstances"),
            "{path}"
        );
        (
            code,
            json!({"kind": "Status", "code": code, "metadata": {"name": "checkout"}}),
        )
    })
    .await;
    assert_eq!(script.calls(), ["POST trilby-shared"]);
    assert!(done.result.is_ok());
    let body = script.bodies().pop().unwrap();
    assert_eq!(body["kind"], "SharedInstance");
    assert_eq!(
        body["metadata"]["labels"]["app.kubernetes.io/managed-by"],
        "trilby"
    );
}

#[rstest]
#[case::ours("trilby-shared", &["GET", MERGE])]
#[case::a_persons("kubectl", &["GET"])]
#[tokio::test]
async fn only_a_strategy_of_our_own_is_changed(#[case] manager: &str, #[case] expected: &[&str]) {
    let entries = json!([{"manager": manager, "fieldsV1": {"f:spec": {"f:strategy": {}}}}]);
    let existing = json!({"metadata": {
        "name": "checkout", "resourceVersion": "9", "managedFields": entries,
    }});
    let script = answers(move |_, _| (200, existing.clone()));
    let (context, mut applied, app) = (anchored(&script), AppliedObjects::default(), app());
    let reconciler = Reconciler {
        context: &context,
        app: &app,
        applied: &mut applied,
        again: None,
    };
    let set = reconciler.set_strategy("checkout", Strategy::DaemonSet);
    set.await.unwrap();
    assert_eq!(script.calls(), expected);
    if expected.len() > 1 {
        let patch = script.bodies().pop().unwrap();
        let wanted = json!({
            "metadata": {"resourceVersion": "9"}, "spec": {"strategy": "DaemonSet"},
        });
        assert_eq!(patch, wanted);
    }
}

#[tokio::test]
async fn only_the_idle_instance_that_was_seen_is_deleted() {
    let labels = json!({"app.kubernetes.io/managed-by": "trilby"});
    let registry = with_instance(&labels, &json!({"idle": {"after": "0s"}}));
    let deleted = |_: &str, _: &str| (200, json!({"kind": "Status", "status": "Success"}));
    let (script, done) = reconciled(&registry, deleted).await;
    assert_eq!(script.calls(), ["DELETE"]);
    assert!(done.result.is_ok());
    let preconditions = &script.bodies()[0]["preconditions"];
    assert_eq!(*preconditions, json!({"uid": "i", "resourceVersion": "7"}));
}

#[tokio::test]
async fn what_fails_is_told_in_the_status_and_tried_again() {
    let registry = with_instance(&json!({}), &json!({}));
    let (script, done) = reconciled(&registry, |_, _| not_found()).await;
    assert!(matches!(done.result, Err(ReconcileError::Anchors)));
    assert_eq!(script.calls(), [APPLY]);
    let status = script.bodies().pop().unwrap()["status"].clone();
    assert_eq!(
        status["conditions"][0]["message"],
        "the trust anchors are not known yet"
    );
}

#[rstest]
#[case::done(200, true)]
#[case::gone(404, true)]
#[case::another_by_now(409, true)]
#[case::refused(403, false)]
#[tokio::test]
async fn services_are_handed_over_where_they_are_still_there(
    #[case] code: u16,
    #[case] is_done: bool,
) {
    let script = answers(move |_, _| {
        (
            code,
            json!({"kind": "Status", "code": code, "metadata": {"name": "checkout-dapr"}}),
        )
    });
    let (context, mut applied, app) = (anchored(&script), AppliedObjects::default(), app());
    let reconciler = Reconciler {
        context: &context,
        app: &app,
        applied: &mut applied,
        again: None,
    };
    let patch = ServicePatch {
        name: "checkout-dapr".to_owned(),
        patch: json!({"metadata": {"uid": "u"}}),
    };
    let done = reconciler.hand_over(&[patch]).await;
    assert_eq!(done.is_ok(), is_done, "{done:?}");
    assert_eq!(script.calls(), [MERGE]);
}
