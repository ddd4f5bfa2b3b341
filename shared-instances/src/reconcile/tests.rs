use rstest::rstest;
use serde_json::{Value, json};
use trilby_crds::shared_instance::Strategy;
use trilby_k8s::testing::{Script, scripted_api};
use trilby_runtime::CapturedLog;
use trilby_shared_instances_core::{BoundKind, Registry, ServicePatch, WatchedKind};

use super::*;
use crate::fixtures::{
    APPLY, app, context_with_anchors, context_without_anchors, job, not_found, with_instance,
};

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
    registry.apply(WatchedKind::Workloads(BoundKind::Deployment), &object);
    registry
}

async fn reconciled(
    registry: &Registry,
    respond: impl Fn(&str, &str) -> (u16, Value) + Send + Sync + 'static,
) -> (Script, Reconciled) {
    let script = scripted_api(respond);
    let done = reconcile(
        context_without_anchors(&script),
        app(),
        job(registry),
        State::default(),
    )
    .await;
    (script, done)
}

#[rstest]
#[case::created(201)]
#[case::already_exists(409)]
#[tokio::test]
async fn creates_instance_without_overwriting_existing_one(#[case] code: u16) {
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
#[case::owned_by_trilby("trilby-shared", &["GET", MERGE])]
#[case::owned_by_user("kubectl", &["GET"])]
#[tokio::test]
async fn changes_strategy_only_if_trilby_owns_it(#[case] manager: &str, #[case] expected: &[&str]) {
    let entries = json!([{"manager": manager, "fieldsV1": {"f:spec": {"f:strategy": {}}}}]);
    let existing = json!({"metadata": {
        "name": "checkout", "resourceVersion": "9", "managedFields": entries,
    }});
    let script = scripted_api(move |_, _| (200, existing.clone()));
    let context = context_with_anchors(&script);
    let mut applied = AppliedObjects::default();
    let app = app();
    let reconciler = Reconciler {
        credentials: &mut None,
        checks_secrets: true,
        is_retry: false,
        context: &context,
        app: &app,
        applied: &mut applied,
        requeue_after: None,
    };
    let set = reconciler.set_strategy("checkout", Strategy::DaemonSet);
    set.await.unwrap();
    assert_eq!(script.calls(), expected);
    if expected.len() > 1 {
        let patch = script.bodies().pop().unwrap();
        let expected_patch = json!({
            "metadata": {
                "resourceVersion": "9", "annotations": {"trilby.dev/derived-strategy": "DaemonSet"},
            },
            "spec": {"strategy": "DaemonSet", "replicas": null},
        });
        assert_eq!(patch, expected_patch);
    }
}

#[tokio::test]
async fn deletes_idle_instance_with_uid_and_version_preconditions() {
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
async fn reports_failure_in_status_and_returns_it() {
    let registry = with_instance(&json!({}), &json!({}));
    let (script, done) = reconciled(&registry, |_, _| not_found()).await;
    assert!(matches!(done.result, Err(ReconcileError::Anchors)));
    assert_eq!(script.calls(), [APPLY]);
    let status = script.bodies().pop().unwrap()["status"].clone();
    assert_eq!(
        status["conditions"][0]["message"],
        "the trust anchors have not been loaded yet"
    );
}

#[tokio::test]
async fn reports_failed_request_only_when_it_repeats() {
    let registry = with_instance(&json!({}), &json!({}));
    let script = scripted_api(|_, _| (403, json!({"kind": "Status", "code": 403})));
    let context = context_with_anchors(&script);
    let first = reconcile(
        Arc::clone(&context),
        app(),
        job(&registry),
        State::default(),
    )
    .await;
    assert!(first.result.is_err());
    assert_eq!(script.calls(), ["GET"]);
    reconcile(context, app(), job(&registry), first.state).await;
    assert_eq!(script.calls(), ["GET", "GET", APPLY]);
}

#[rstest]
#[case::patched(200, true)]
#[case::deleted(404, true)]
#[case::replaced(409, true)]
#[case::forbidden(403, false)]
#[tokio::test]
async fn handover_skips_deleted_or_replaced_services(#[case] code: u16, #[case] succeeds: bool) {
    let script = scripted_api(move |_, _| {
        (
            code,
            json!({"kind": "Status", "code": code, "metadata": {"name": "checkout-dapr"}}),
        )
    });
    let context = context_with_anchors(&script);
    let mut applied = AppliedObjects::default();
    let app = app();
    let reconciler = Reconciler {
        credentials: &mut None,
        checks_secrets: true,
        is_retry: false,
        context: &context,
        app: &app,
        applied: &mut applied,
        requeue_after: None,
    };
    let patch = ServicePatch {
        name: "checkout-dapr".to_owned(),
        patch: json!({"metadata": {"uid": "u"}}),
    };
    let done = reconciler.hand_over(&patch).await;
    assert_eq!(done.is_ok(), succeeds, "{done:?}");
    assert_eq!(script.calls(), [MERGE]);
}

#[rstest]
#[case::requested(with_workload(), "a workload or an API key requests a shared instance")]
#[case::not_requested(
    Registry::default(),
    "no workload or API key requests a shared instance"
)]
#[case::orphaned(
    with_instance(&json!({"app.kubernetes.io/managed-by": "trilby"}), &json!({})),
    "no workload or API key requests the instance any longer"
)]
#[tokio::test]
async fn logs_the_reason_for_a_decision(#[case] registry: Registry, #[case] reason: &str) {
    let log = CapturedLog::start();
    reconciled(&registry, |_, _| not_found()).await;
    let line = log.find("reconciling a shared instance").unwrap();
    assert_eq!(line["app_id"], "checkout");
    assert_eq!(line["reason"], reason);
}
