use rstest::rstest;
use serde_json::{Value, json};

use super::*;
use crate::fixtures::{
    add_endpoints, at, instance, key, managed, named, planned, shared, template, workload,
};
use crate::kind::BoundKind;
use crate::registry::binding::Binding;
use crate::registry::pods::PodSettings;
use crate::{Apps, Settings, WatchedKind};

const NOW: i64 = 1_000_000;

fn decide(registry: &Registry) -> Decision {
    crate::decide(registry, &key(), at(NOW))
}

fn names(decision: &Decision) -> Vec<&'static str> {
    let name = |action: &Action| match action {
        Action::Create(_) => "create",
        Action::SetStrategy { .. } => "set strategy",
        Action::Scale { .. } => "scale",
        Action::Annotate { .. } => "annotate",
        Action::Adopt { .. } => "adopt",
        Action::Apply(_) => "apply",
        Action::HandOver(_) => "hand over",
        Action::UpdateStatus { .. } => "update status",
        Action::Issue(_) => "issue",
        Action::RemoveReports { .. } => "remove reports",
        Action::Remove { object, .. } if object.kind == ObjectKind::Service => "remove service",
        Action::Remove { .. } => "stop",
        Action::Delete { .. } => "delete",
    };
    decision.actions.iter().map(name).collect()
}

fn reasons(decision: &Decision) -> Vec<(String, Reason)> {
    let notices = decision.notices.iter();
    notices
        .map(|notice| (notice.regarding.name.clone().unwrap(), notice.reason))
        .collect()
}

fn condition(decision: &Decision, type_: &str) -> (String, String, String) {
    let status = decision
        .actions
        .iter()
        .rev()
        .find_map(|action| match action {
            Action::UpdateStatus { status, .. } => Some((**status).clone()),
            Action::Apply(plan) => Some(plan.status(&crate::Outcome::default(), at(NOW))),
            _ => None,
        });
    let conditions = status.unwrap().conditions.unwrap();
    let found = conditions
        .into_iter()
        .find(|condition| condition.type_ == type_)
        .unwrap();
    (found.status, found.reason, found.message)
}

fn sidecar(name: &str) -> Binding {
    workload(BoundKind::Deployment, name, 5, &json!({}))
}

fn pod(name: &str, seconds: i64) -> Value {
    let metadata = json!({
        "name": name, "namespace": "shop", "creationTimestamp": at(seconds).to_string(),
        "labels": {"trilby.dev/bound-to": "checkout"},
    });
    json!({"metadata": metadata})
}

#[rstest]
#[case(BoundKind::Deployment, "shared-deployment", Strategy::Deployment)]
#[case(BoundKind::CronJob, "shared-deployment", Strategy::Deployment)]
#[case(BoundKind::StatefulSet, "shared-daemonset", Strategy::DaemonSet)]
fn creates_instance_for_annotated_workload(
    #[case] kind: BoundKind,
    #[case] mode: &str,
    #[case] strategy: Strategy,
) {
    let mut registry = Registry::default();
    let affected =
        registry.apply_workload(workload(kind, "web", 0, &json!({"trilby.dev/mode": mode})));
    assert_eq!(affected, [key()].into());
    let decision = decide(&registry);
    let [Action::Create(created)] = decision.actions.as_slice() else {
        panic!("{decision:?}")
    };
    assert_eq!(created.metadata.name.as_deref(), Some("checkout"));
    assert!(is_managed(created));
    let record = json!({"trilby.dev/derived-strategy": strategy});
    assert_eq!(json!(created.metadata.annotations), record);
    assert_eq!(created.spec.as_ref().unwrap().strategy, Some(strategy));
    registry.apply_instance(managed(&json!({"strategy": strategy})));
    assert_eq!(names(&decide(&registry)), ["apply"]);
}

#[test]
fn creates_no_instance_for_sidecar_workload() {
    let mut registry = Registry::default();
    registry.apply_workload(sidecar("web"));
    let decision = decide(&registry);
    assert_eq!((names(&decision), reasons(&decision)), (vec![], vec![]));
}

#[test]
fn inherits_mode_from_namespace_and_cluster() {
    let mut registry = Registry::new(Settings {
        defaults: r#"{"trilby.dev/mode": "shared-deployment"}"#.parse().unwrap(),
        ..Settings::default()
    });
    registry.apply_workload(sidecar("web"));
    assert_eq!(names(&decide(&registry)), ["create"]);
    let annotations = json!({"trilby.dev/mode": "sidecar"});
    let namespace = json!({"metadata": {"name": "shop", "annotations": annotations}});
    let apps = registry.apply(WatchedKind::Namespaces, &namespace);
    assert_eq!(apps, [key()].into());
    assert_eq!(names(&decide(&registry)), [""; 0]);
    let again = registry.apply(WatchedKind::Namespaces, &namespace);
    assert_eq!(again, Apps::new());
    registry.begin_list(WatchedKind::Namespaces);
    assert_eq!(registry.end_list(WatchedKind::Namespaces), [key()].into());
    assert_eq!(names(&decide(&registry)), ["create"]);
}

#[test]
fn keeps_user_created_instance_and_its_strategy() {
    let mut registry = Registry::default();
    registry.apply_instance(instance(&json!({"strategy": "Deployment", "replicas": 3})));
    assert_eq!(names(&decide(&registry)), ["apply"]);
    let annotations = json!({"trilby.dev/mode": "shared-daemonset"});
    registry.apply_workload(workload(BoundKind::Deployment, "web", 0, &annotations));
    assert_eq!(names(&decide(&registry)), ["apply"]);
}

#[test]
fn managed_instance_strategy_follows_annotations() {
    let mut registry = Registry::default();
    registry.apply_instance(managed(&json!({"strategy": "Deployment"})));
    let annotations = json!({"trilby.dev/mode": "shared-daemonset"});
    registry.apply_workload(workload(BoundKind::Deployment, "web", 0, &annotations));
    let decision = decide(&registry);
    assert_eq!(names(&decision), ["set strategy", "apply"]);
}

#[test]
fn skips_update_of_unchanged_status() {
    let mut registry = Registry::default();
    registry.apply_instance(idle(Some(NOW), None));
    let decision = decide(&registry);
    let [Action::UpdateStatus { status, .. }] = decision.actions.as_slice() else {
        panic!("{decision:?}")
    };
    let mut updated = idle(Some(NOW), None);
    updated.status = Some((**status).clone());
    registry.apply_instance(updated);
    assert_eq!(names(&decide(&registry)), [""; 0]);
}

#[test]
fn instance_spec_overrides_workload_annotations() {
    let mut registry = Registry::default();
    registry.apply_workload(shared("web", 0));
    let spec = json!({
        "annotations": {"dapr.io/log-level": "debug", "dapr.io/app-port": "1"},
        "app": {"port": 9000, "protocol": "grpc"},
    });
    registry.apply_instance(instance(&spec));
    let plan = planned(decide(&registry));
    let expected = [
        ("dapr.io/app-port", "9000"),
        ("dapr.io/app-protocol", "grpc"),
        ("dapr.io/log-level", "debug"),
    ];
    let expected = expected.map(|(key, value)| (key.to_owned(), value.to_owned()));
    assert_eq!(plan.settings, expected.into());
}

#[test]
fn oldest_workload_wins_settings_conflict() {
    let mut registry = Registry::default();
    registry.apply_workload(shared("old", 100));
    let annotations = json!({"trilby.dev/mode": "shared-daemonset", "dapr.io/app-port": "9"});
    registry.apply_workload(workload(BoundKind::StatefulSet, "new", 1, &annotations));
    registry.apply_workload(shared("same", 2));
    registry.apply_instance(managed(&json!({"strategy": "Deployment"})));
    for _ in 0..2 {
        let decision = decide(&registry);
        assert_eq!(names(&decision), ["apply"]);
        assert_eq!(
            reasons(&decision),
            [("new".to_owned(), Reason::SettingsConflict)]
        );
        let (status, reason, message) = condition(&decision, "Conflict");
        assert_eq!(
            (status.as_str(), reason.as_str()),
            ("True", "SettingsConflict")
        );
        assert!(
            message.contains("Deployment/old and StatefulSet/new"),
            "{message}"
        );
        assert!(
            message.contains("dapr.io/app-port, trilby.dev/mode"),
            "{message}"
        );
        assert_eq!(planned(decision).settings["dapr.io/app-port"], "8080");
    }
}

#[rstest]
#[case::instance_not_created(None, &[])]
#[case::managed_instance_not_changed(Some(managed(&json!({"strategy": "DaemonSet"}))), &["update status"])]
#[case::user_instance_not_changed(Some(instance(&json!({}))), &["update status"])]
fn rejects_app_id_used_by_sidecar_and_shared_instance(
    #[case] existing: Option<SharedInstance>,
    #[case] expected: &[&str],
) {
    let mut registry = Registry::default();
    registry.apply_workload(shared("web", 10));
    registry.apply_workload(sidecar("worker"));
    let has_instance = existing.is_some();
    if let Some(existing) = existing {
        registry.apply_instance(existing);
    }
    let decision = decide(&registry);
    assert_eq!(names(&decision), expected);
    let subjects: Vec<String> = reasons(&decision)
        .into_iter()
        .map(|(name, _)| name)
        .collect();
    assert_eq!(subjects[..2], ["web", "worker"]);
    assert_eq!(subjects.len(), if has_instance { 3 } else { 2 });
    if has_instance {
        let (status, reason, _) = condition(&decision, "Conflict");
        assert_eq!(
            (status.as_str(), reason.as_str()),
            ("True", "SidecarWithSameAppId")
        );
    }
    registry.delete_workload(&sidecar("worker"));
    assert!(reasons(&decide(&registry)).is_empty());
}

#[rstest]
#[case::mode(json!({"trilby.dev/mode": "shared"}), Reason::UnknownMode, "shared-daemonset")]
#[case::app_id(
    json!({"trilby.dev/mode": "shared-deployment", "dapr.io/app-id": "A.b"}), Reason::InvalidAppId, "A.b"
)]
#[case::no_app_id(
    json!({"trilby.dev/mode": "shared-deployment", "dapr.io/app-id": ""}), Reason::InvalidAppId,
    "set dapr.io/app-id"
)]
fn reports_invalid_annotations_with_remedy(
    #[case] annotations: Value,
    #[case] reason: Reason,
    #[case] expected_text: &str,
) {
    let mut registry = Registry::default();
    let affected = registry.apply_workload(workload(BoundKind::Job, "run", 0, &annotations));
    let app = affected.first().unwrap();
    let decision = crate::decide(&registry, app, at(NOW));
    assert_eq!(names(&decision), [""; 0]);
    let [notice] = decision.notices.as_slice() else {
        panic!("{decision:?}")
    };
    assert_eq!(
        (notice.reason, notice.regarding.kind.as_deref()),
        (reason, Some("Job"))
    );
    assert!(notice.note.contains(expected_text), "{}", notice.note);
}

fn idle(since: Option<i64>, after: Option<&str>) -> SharedInstance {
    let mut spec = json!({});
    if let Some(after) = after {
        spec = json!({"idle": {"after": after}});
    }
    let mut instance = managed(&spec);
    let since = since.map(|seconds| json!({"idleSince": at(seconds).to_string()}));
    instance.status = since.map(|status| serde_json::from_value(status).unwrap());
    instance
}

#[rstest]
#[case::timeout_starts(None, None, &["update status"], Some(600))]
#[case::timeout_running(Some(NOW - 599), None, &["update status"], Some(1))]
#[case::timeout_expired(Some(NOW - 600), None, &["delete"], None)]
#[case::custom_timeout(Some(NOW - 600), Some("11m"), &["update status"], Some(60))]
#[case::zero_timeout(None, Some("0s"), &["delete"], None)]
fn deletes_instance_after_idle_timeout(
    #[case] since: Option<i64>,
    #[case] after: Option<&str>,
    #[case] expected: &[&str],
    #[case] requeue_after: Option<i64>,
) {
    let mut registry = Registry::default();
    registry.apply_instance(idle(since, after));
    let decision = decide(&registry);
    assert_eq!(names(&decision), expected);
    assert_eq!(
        decision.requeue_after.map(|remaining| remaining.as_secs()),
        requeue_after
    );
    if let Some(Action::UpdateStatus { status, .. }) = decision.actions.first() {
        assert_eq!(
            status.idle_since.as_ref().unwrap().0,
            at(since.unwrap_or(NOW))
        );
    }
}

#[test]
fn pods_and_workloads_prevent_idle_deletion() {
    let mut registry = Registry::default();
    registry.apply_instance(idle(Some(0), None));
    registry.apply(WatchedKind::Pods, &pod("run-1", 5));
    let decision = decide(&registry);
    assert_eq!(names(&decision), ["update status"]);
    let Action::UpdateStatus { status, .. } = &decision.actions[0] else {
        panic!("{decision:?}")
    };
    assert_eq!((status.bound_pods, &status.idle_since), (Some(1), &None));
    registry.delete(WatchedKind::Pods, &pod("run-1", 5));
    assert_eq!(names(&decide(&registry)), ["delete"]);
    registry.apply_workload(shared("web", 0));
    assert_eq!(names(&decide(&registry)), ["apply"]);
}

/// Returns a registry for an app that has switched to sidecars. The registry still holds the shared
/// instance that Trilby created, and that instance's Services.
fn switched_to_sidecars(idle_since: Option<i64>) -> Registry {
    let mut registry = with_objects(idle_since);
    registry.apply_workload(sidecar("web"));
    registry
}

fn with_objects(idle_since: Option<i64>) -> Registry {
    let mut registry = Registry::default();
    registry.apply_instance(idle(idle_since, None));
    let objects = [
        (ObjectKind::Service, "checkout-dapr"),
        (ObjectKind::Deployment, "checkout-shared"),
    ];
    for (kind, name) in objects {
        let owner = json!({"uid": "uid-checkout", "controller": true, "apiVersion": "", "kind": "", "name": ""});
        let object = json!({"metadata": {
            "name": name, "namespace": "shop", "uid": name, "ownerReferences": [owner],
            "labels": {"trilby.dev/instance": "checkout"},
        }});
        registry.apply(WatchedKind::Objects(kind), &object);
    }
    registry
}

#[test]
fn deleted_app_takes_no_calls_while_its_pods_terminate() {
    let mut registry = with_objects(None);
    let mut bound = pod("web-1", 5);
    registry.apply(WatchedKind::Pods, &bound);
    assert_eq!(names(&decide(&registry)), ["update status"]);
    bound["metadata"]["deletionTimestamp"] = json!(at(NOW).to_string());
    registry.apply(WatchedKind::Pods, &bound);
    let actions = names(&decide(&registry));
    assert_eq!(actions, ["remove service", "update status"]);
    // An app that is scaled to zero still gets its calls, which start it.
    registry.apply_workload(shared("web", 0));
    assert_eq!(names(&decide(&registry)), ["apply"]);
}

fn handover_patch(registry: &Registry) -> Value {
    match decide(registry).actions.remove(0) {
        Action::HandOver(service) => service.patch,
        other => panic!("{other:?}"),
    }
}

#[test]
fn stops_instance_when_its_last_pod_terminates_and_deletes_it_later() {
    let mut registry = switched_to_sidecars(None);
    registry.apply(WatchedKind::Pods, &pod("web-1", 5));
    assert_eq!(names(&decide(&registry)), ["hand over", "update status"]);
    let mut terminating = pod("web-1", 5);
    terminating["metadata"]["deletionTimestamp"] = json!(at(NOW).to_string());
    registry.apply(WatchedKind::Pods, &terminating);
    let decision = decide(&registry);
    assert_eq!(names(&decision), ["hand over", "stop", "update status"]);
    assert_eq!(decision.requeue_after, Some(TERMINATION_TIME));
    let later = decide(&switched_to_sidecars(Some(NOW - 60)));
    assert_eq!(names(&later), ["delete"]);
}

#[rstest]
#[case::bound_pods(json!({"replicas": 2}), &["hand over", "stop", "update status"])]
#[case::other_app(json!({"app": {"host": "legacy", "port": 80}}), &["update status"])]
fn stops_user_created_instance_only_if_the_sidecars_replace_its_app(
    #[case] spec: Value,
    #[case] expected: &[&str],
) {
    let mut registry = switched_to_sidecars(None);
    registry.apply_instance(instance(&spec));
    assert_eq!(names(&decide(&registry)), expected);
}

#[rstest]
#[case::no_sidecar_is_ready(0, 0, false)]
#[case::minority(1, 2, false)]
#[case::half(2, 2, true)]
fn calls_move_to_sidecars_with_the_majority_of_pods(
    #[case] sidecars: usize,
    #[case] bound: usize,
    #[case] expected: bool,
) {
    let mut registry = switched_to_sidecars(None);
    registry.apply(WatchedKind::Pods, &pod("web-1", 5));
    add_endpoints(&mut registry, "checkout-sidecars", [sidecars, 1]);
    add_endpoints(&mut registry, "checkout-shared-app", [bound, 0]);
    let patch = handover_patch(&registry);
    let selector = &patch["spec"]["selector"];
    assert_eq!(selector["dapr.io/sidecar-injected"] == "true", expected);
    assert_eq!(selector["trilby.dev/instance"].is_null(), expected);
    assert_eq!(patch["metadata"], json!({"uid": "checkout-dapr"}));
}

#[test]
fn calls_move_to_sidecars_although_another_workload_is_still_bound() {
    let mut registry = switched_to_sidecars(None);
    registry.apply_workload(shared("nightly", 10));
    add_endpoints(&mut registry, "checkout-sidecars", [1, 0]);
    assert_eq!(names(&decide(&registry)), ["hand over", "update status"]);
    let patch = handover_patch(&registry);
    assert_eq!(patch["spec"]["selector"]["dapr.io/app-id"], "checkout");
    assert_eq!(patch["metadata"], json!({"uid": "checkout-dapr"}));
}

#[test]
fn idle_instance_leaves_its_service_to_the_operator() {
    let patch = handover_patch(&switched_to_sidecars(None));
    let metadata = &patch["metadata"];
    assert_eq!(metadata["labels"], json!({"trilby.dev/instance": null}));
    assert_eq!(metadata["ownerReferences"][0]["controller"], Value::Null);
    assert_eq!(patch["spec"]["selector"]["dapr.io/app-id"], "checkout");
    assert_eq!(patch["spec"]["ports"].as_array().unwrap().len(), 4);
}

#[test]
fn leaves_instance_unchanged_if_its_workload_kind_cannot_be_listed() {
    let rollouts = WatchedKind::Workloads(BoundKind::Rollout);
    let mut registry = Registry::new(Settings::default());
    let mut instance = idle(Some(0), None);
    let status = instance.status.as_mut().unwrap();
    status.bound_workloads = Some(vec!["Rollout/web".to_owned()]);
    registry.apply_instance(instance);
    registry.skip(rollouts);
    assert_eq!(names(&decide(&registry)), [""; 0]);
    registry.begin_list(rollouts);
    assert_eq!(registry.end_list(rollouts), [key()].into());
    assert_eq!(names(&decide(&registry)), ["delete"]);
}

#[test]
fn registry_is_not_ready_until_required_kinds_are_listed() {
    let mut registry = Registry::new(Settings::default());
    let missing = [
        WatchedKind::Pods,
        WatchedKind::Workloads(BoundKind::Rollout),
    ];
    for source in WatchedKind::all().filter(|source| !missing.contains(source)) {
        registry.begin_list(source);
        registry.end_list(source);
    }
    for source in missing {
        registry.skip(source);
    }
    assert!(
        !registry.is_ready(),
        "pods must be listed to know which instances are in use"
    );
    registry.end_list(WatchedKind::Pods);
    assert!(registry.is_ready());
}

#[test]
fn uses_older_of_two_instances_with_same_app_id() {
    let mut registry = Registry::default();
    let mut younger = named("another", &json!({"appId": "checkout"}));
    younger.metadata.creation_timestamp =
        Some(k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(at(9)));
    registry.apply_instance(younger);
    registry.apply_instance(instance(&json!({})));
    let decision = decide(&registry);
    assert_eq!(names(&decision), ["apply", "update status"]);
    assert_eq!(
        reasons(&decision),
        [("another".to_owned(), Reason::AppIdTaken)]
    );
    let (status, reason, _) = condition(&decision, "Ready");
    assert_eq!((status.as_str(), reason.as_str()), ("False", "AppIdTaken"));
}

#[test]
fn ignores_terminating_instance() {
    let mut registry = Registry::default();
    let mut terminating = instance(&json!({}));
    terminating.metadata.deletion_timestamp = terminating.metadata.creation_timestamp.clone();
    registry.apply_instance(terminating);
    registry.apply_workload(shared("web", 0));
    assert_eq!(names(&decide(&registry)), [""; 0]);
}

/// Checks that the shared instance's pods inherit the app's image pull secrets and scheduling
/// settings, as a sidecar would.
#[test]
fn instance_pods_inherit_pull_secrets_and_scheduling_from_app() {
    let pod_spec = |strategy: &str, spec: &Value| {
        let mut registry = Registry::default();
        let mut web = shared("web", 10);
        web.pods = PodSettings::read(&json!({"spec": {
            "imagePullSecrets": [{"name": "registry"}], "priorityClassName": "high",
            "tolerations": [{"key": "gpu"}], "nodeSelector": {"zone": "a"},
        }}));
        registry.apply_workload(web);
        let mut instance_spec = json!({"strategy": strategy});
        for (key, value) in spec.as_object().unwrap() {
            instance_spec[key] = value.clone();
        }
        registry.apply_instance(instance(&instance_spec));
        let spec = template(&planned(crate::decide(&registry, &key(), at(1_000_000))))
            .spec
            .unwrap();
        serde_json::to_value(spec).unwrap()
    };
    let spec = pod_spec("DaemonSet", &json!({}));
    assert_eq!(spec["imagePullSecrets"], json!([{"name": "registry"}]));
    assert_eq!(spec["priorityClassName"], "high");
    assert_eq!(spec["tolerations"], json!([{"key": "gpu"}]));
    assert_eq!(spec["nodeSelector"]["zone"], "a");
    let spec = pod_spec(
        "Deployment",
        &json!({"imagePullSecrets": [{"name": "own"}], "tolerations": []}),
    );
    assert_eq!(spec["imagePullSecrets"], json!([{"name": "own"}]));
    assert_eq!(spec["nodeSelector"], json!({"kubernetes.io/os": "linux"}));
    assert_eq!(spec.get("tolerations"), None);
}

/// The admission policy would refuse the instance's pods, and the app would have no daprd.
#[test]
fn instance_pods_do_not_inherit_a_system_priority_class() {
    let mut registry = Registry::default();
    let mut web = shared("web", 10);
    web.pods = PodSettings::read(&json!({"spec": {"priorityClassName": "system-node-critical"}}));
    registry.apply_workload(web);
    registry.apply_instance(instance(&json!({})));
    let plan = planned(crate::decide(&registry, &key(), at(1_000_000)));
    assert_eq!(template(&plan).spec.unwrap().priority_class_name, None);
    let warning = plan.priority_warning().unwrap();
    assert!(warning.contains("spec.priorityClassName"), "{warning}");
}

/// One `kubectl apply` can change hundreds of Configurations, and each reconciliation makes requests.
#[test]
fn configuration_affects_only_the_apps_that_name_it() {
    let mut registry = Registry::default();
    let mut web = shared("web", 10);
    web.settings
        .insert("dapr.io/config".into(), "of-workload".into());
    registry.apply_workload(web);
    let annotations = json!({"dapr.io/config": "of-instance"});
    registry.apply_instance(instance(&json!({"annotations": annotations})));
    for (name, apps) in [("of-workload", 1), ("of-instance", 1), ("other", 0)] {
        let object = json!({"metadata": {"name": name, "namespace": "shop"}, "spec": {}});
        let affected = registry.apply(crate::WatchedKind::Configurations, &object);
        assert_eq!(affected.len(), apps, "{name}");
    }
}
