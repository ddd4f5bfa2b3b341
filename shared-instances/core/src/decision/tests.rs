use rstest::rstest;
use serde_json::{Value, json};

use super::*;
use crate::fixtures::{at, instance, key, managed, named, planned, shared, template, workload};
use crate::kind::BoundKind;
use crate::{Apps, ObjectKind, Settings, Source};

const NOW: i64 = 1_000_000;

fn decide(registry: &Registry) -> Decision {
    registry.decide(&key(), at(NOW))
}

fn names(decision: &Decision) -> Vec<&'static str> {
    let name = |action: &Action| match action {
        Action::Create(_) => "create",
        Action::SetStrategy { .. } => "set strategy",
        Action::Apply(_) => "apply",
        Action::HandOver(_) => "hand over",
        Action::UpdateStatus { .. } => "update status",
        Action::Delete { .. } => "delete",
    };
    decision.actions.iter().map(name).collect()
}

fn reasons(decision: &Decision) -> Vec<(String, &'static str)> {
    let told = decision.notices.iter();
    told.map(|notice| (notice.regarding.name.clone().unwrap(), notice.reason))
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
        .find(|one| one.type_ == type_)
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
fn an_annotated_workload_gets_an_instance(
    #[case] kind: BoundKind,
    #[case] mode: &str,
    #[case] strategy: Strategy,
) {
    let mut registry = Registry::default();
    let look = registry.apply_workload(workload(kind, "web", 0, &json!({"trilby.dev/mode": mode})));
    assert_eq!(look, [key()].into());
    let decision = decide(&registry);
    let [Action::Create(made)] = decision.actions.as_slice() else {
        panic!("{decision:?}")
    };
    assert_eq!(made.metadata.name.as_deref(), Some("checkout"));
    assert!(is_managed(made));
    assert_eq!(made.spec.as_ref().unwrap().strategy, Some(strategy));
    registry.apply_instance(managed(&json!({"strategy": strategy})));
    assert_eq!(names(&decide(&registry)), ["apply"]);
}

#[test]
fn a_sidecar_needs_none() {
    let mut registry = Registry::default();
    registry.apply_workload(sidecar("web"));
    let decision = decide(&registry);
    assert_eq!((names(&decision), reasons(&decision)), (vec![], vec![]));
}

#[test]
fn namespaces_and_the_cluster_say_it_too() {
    let mut registry = Registry::new(Settings {
        mode: Some("shared-deployment".to_owned()),
        ..Settings::default()
    });
    registry.apply_workload(sidecar("web"));
    assert_eq!(names(&decide(&registry)), ["create"]);
    let annotations = json!({"trilby.dev/mode": "sidecar"});
    let namespace = json!({"metadata": {"name": "shop", "annotations": annotations}});
    let apps = registry.apply(Source::Namespaces, &namespace);
    assert_eq!(apps, [key()].into());
    assert_eq!(names(&decide(&registry)), [""; 0]);
    let again = registry.apply(Source::Namespaces, &namespace);
    assert_eq!(again, Apps::new());
    registry.begin_list(Source::Namespaces);
    assert_eq!(registry.end_list(Source::Namespaces), [key()].into());
    assert_eq!(names(&decide(&registry)), ["create"]);
}

#[test]
fn an_instance_of_a_person_is_kept_without_workloads_and_never_remade() {
    let mut registry = Registry::default();
    registry.apply_instance(instance(&json!({"strategy": "Deployment", "replicas": 3})));
    assert_eq!(names(&decide(&registry)), ["apply"]);
    let annotations = json!({"trilby.dev/mode": "shared-daemonset"});
    registry.apply_workload(workload(BoundKind::Deployment, "web", 0, &annotations));
    assert_eq!(names(&decide(&registry)), ["apply"]);
}

#[test]
fn an_instance_made_for_annotations_follows_them() {
    let mut registry = Registry::default();
    registry.apply_instance(managed(&json!({"strategy": "Deployment"})));
    let annotations = json!({"trilby.dev/mode": "shared-daemonset"});
    registry.apply_workload(workload(BoundKind::Deployment, "web", 0, &annotations));
    let decision = decide(&registry);
    assert_eq!(names(&decision), ["set strategy", "apply"]);
}

#[rstest]
#[case::ours(json!([{"manager": "trilby-shared", "fieldsV1": {"f:spec": {"f:strategy": {}}}}]), true)]
#[case::a_persons(json!([{"manager": "kubectl", "fieldsV1": {"f:spec": {"f:strategy": {}}}}]), false)]
#[case::another_field(json!([{"manager": "kubectl", "fieldsV1": {"f:spec": {"f:replicas": {}}}}]), true)]
#[case::shared(
    json!([{"manager": "trilby-shared", "fieldsV1": {"f:spec": {"f:strategy": {}}}},
           {"manager": "kubectl", "fieldsV1": {"f:spec": {"f:strategy": {}}}}]), false
)]
fn a_strategy_that_a_person_set_is_theirs(#[case] entries: Value, #[case] expected: bool) {
    let entries: Vec<ManagedFieldsEntry> = serde_json::from_value(entries).unwrap();
    assert_eq!(strategy_is_ours(&entries), expected);
}

#[test]
fn what_was_told_is_not_told_again() {
    let mut registry = Registry::default();
    registry.apply_instance(idle(Some(NOW), None));
    let decision = decide(&registry);
    let [Action::UpdateStatus { status, .. }] = decision.actions.as_slice() else {
        panic!("{decision:?}")
    };
    let mut told = idle(Some(NOW), None);
    told.status = Some((**status).clone());
    registry.apply_instance(told);
    assert_eq!(names(&decide(&registry)), [""; 0]);
}

#[test]
fn what_a_person_set_wins_over_the_workload() {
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
fn of_workloads_that_differ_the_oldest_has_its_way() {
    let mut registry = Registry::default();
    registry.apply_workload(shared("old", 100));
    let annotations = json!({"trilby.dev/mode": "shared-daemonset", "dapr.io/app-port": "9"});
    registry.apply_workload(workload(BoundKind::StatefulSet, "new", 1, &annotations));
    registry.apply_workload(shared("same", 2));
    registry.apply_instance(managed(&json!({"strategy": "Deployment"})));
    for _ in 0..2 {
        let decision = decide(&registry);
        assert_eq!(names(&decision), ["apply"]);
        assert_eq!(reasons(&decision), [("new".to_owned(), "SettingsConflict")]);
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
#[case::not_made(None, &[])]
#[case::not_changed(Some(managed(&json!({"strategy": "DaemonSet"}))), &["update status"])]
#[case::nor_a_persons(Some(instance(&json!({}))), &["update status"])]
fn sidecar_and_shared_at_once_are_refused(
    #[case] existing: Option<SharedInstance>,
    #[case] expected: &[&str],
) {
    let mut registry = Registry::default();
    registry.apply_workload(shared("web", 10));
    registry.apply_workload(sidecar("worker"));
    let told = existing.is_some();
    if let Some(existing) = existing {
        registry.apply_instance(existing);
    }
    let decision = decide(&registry);
    assert_eq!(names(&decision), expected);
    let about: Vec<String> = reasons(&decision)
        .into_iter()
        .map(|(name, _)| name)
        .collect();
    assert_eq!(about[..2], ["web", "worker"]);
    assert_eq!(about.len(), if told { 3 } else { 2 });
    if told {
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
#[case::mode(json!({"trilby.dev/mode": "shared"}), "UnknownMode", "shared-daemonset")]
#[case::app_id(
    json!({"trilby.dev/mode": "shared-deployment", "dapr.io/app-id": "A.b"}), "InvalidAppId", "A.b"
)]
#[case::no_app_id(
    json!({"trilby.dev/mode": "shared-deployment", "dapr.io/app-id": ""}), "InvalidAppId",
    "set dapr.io/app-id"
)]
fn mistakes_are_told_with_their_remedy(
    #[case] annotations: Value,
    #[case] reason: &str,
    #[case] says: &str,
) {
    let mut registry = Registry::default();
    let look = registry.apply_workload(workload(BoundKind::Job, "run", 0, &annotations));
    let app = look.first().unwrap();
    let decision = registry.decide(app, at(NOW));
    assert_eq!(names(&decision), [""; 0]);
    let [notice] = decision.notices.as_slice() else {
        panic!("{decision:?}")
    };
    assert_eq!(
        (notice.reason, notice.regarding.kind.as_deref()),
        (reason, Some("Job"))
    );
    assert!(notice.note.contains(says), "{}", notice.note);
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
#[case::begins(None, None, &["update status"], Some(600))]
#[case::goes_on(Some(NOW - 599), None, &["update status"], Some(1))]
#[case::ends(Some(NOW - 600), None, &["delete"], None)]
#[case::own_time(Some(NOW - 600), Some("11m"), &["update status"], Some(60))]
#[case::at_once(None, Some("0s"), &["delete"], None)]
fn an_instance_that_nothing_uses_is_collected_in_time(
    #[case] since: Option<i64>,
    #[case] after: Option<&str>,
    #[case] expected: &[&str],
    #[case] again: Option<i64>,
) {
    let mut registry = Registry::default();
    registry.apply_instance(idle(since, after));
    let decision = decide(&registry);
    assert_eq!(names(&decision), expected);
    assert_eq!(decision.again.map(|left| left.as_secs()), again);
    if let Some(Action::UpdateStatus { status, .. }) = decision.actions.first() {
        assert_eq!(
            status.idle_since.as_ref().unwrap().0,
            at(since.unwrap_or(NOW))
        );
    }
}

#[test]
fn pods_and_workloads_keep_an_instance() {
    let mut registry = Registry::default();
    registry.apply_instance(idle(Some(0), None));
    registry.apply(Source::Pods, &pod("run-1", 5));
    let decision = decide(&registry);
    assert_eq!(names(&decision), ["update status"]);
    let Action::UpdateStatus { status, .. } = &decision.actions[0] else {
        panic!("{decision:?}")
    };
    assert_eq!((status.bound_pods, &status.idle_since), (Some(1), &None));
    registry.delete(Source::Pods, &pod("run-1", 5));
    assert_eq!(names(&decide(&registry)), ["delete"]);
    registry.apply_workload(shared("web", 0));
    assert_eq!(names(&decide(&registry)), ["apply"]);
}

/// One that was made for annotations, whose workload has sidecars now, with its Services.
fn followed(idle_since: Option<i64>) -> Registry {
    let mut registry = Registry::default();
    registry.apply_instance(idle(idle_since, None));
    registry.apply_workload(sidecar("web"));
    for name in ["checkout-dapr", "checkout-shared", "checkout-shared-app"] {
        let owner = json!({"uid": "uid-checkout", "controller": true, "apiVersion": "", "kind": "", "name": ""});
        let service = json!({"metadata": {
            "name": name, "namespace": "shop", "uid": name, "ownerReferences": [owner],
            "labels": {"trilby.dev/instance": "checkout"},
        }});
        registry.apply(Source::Objects(ObjectKind::Service), &service);
    }
    registry
}

#[test]
fn an_instance_whose_app_has_sidecars_stays_until_callers_have_forgotten_it() {
    let mut registry = followed(None);
    registry.apply(Source::Pods, &pod("web-1", 5));
    assert_eq!(names(&decide(&registry)), ["update status"]);
    let mut leaving = pod("web-1", 5);
    leaving["metadata"]["deletionTimestamp"] = json!(at(NOW).to_string());
    registry.apply(Source::Pods, &leaving);
    let decision = decide(&registry);
    assert_eq!(names(&decision), ["hand over", "update status"]);
    assert_eq!(decision.again.map(|left| left.as_secs()), Some(60));
    let soon = decide(&followed(Some(NOW - 59)));
    assert_eq!(names(&soon), ["hand over", "update status"]);
    assert_eq!(names(&decide(&followed(Some(NOW - 60)))), ["delete"]);
}

#[test]
fn callers_are_led_to_the_sidecars_and_the_instance_to_their_pods() {
    let decision = decide(&followed(None));
    let Some(Action::HandOver(patches)) = decision.actions.first() else {
        panic!("{decision:?}")
    };
    let [to_callers, to_app] = patches.as_slice() else {
        panic!("{patches:?}")
    };
    assert_eq!(to_callers.name, "checkout-dapr");
    let metadata = &to_callers.patch["metadata"];
    assert_eq!(metadata["uid"], "checkout-dapr");
    assert_eq!(metadata["labels"], json!({"trilby.dev/instance": null}));
    assert_eq!(metadata["ownerReferences"][0]["controller"], Value::Null);
    assert_eq!(to_app.name, "checkout-shared-app");
    let selector = json!({
        "trilby.dev/bound-to": null, "dapr.io/sidecar-injected": "true", "dapr.io/app-id": "checkout",
    });
    assert_eq!(to_app.patch["spec"]["selector"], selector);
}

#[test]
fn an_instance_whose_workload_can_not_be_listed_is_left_as_it_is() {
    let rollouts = Source::Workloads(BoundKind::Rollout);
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
fn nothing_is_decided_before_all_was_listed_that_can_be() {
    let mut registry = Registry::new(Settings::default());
    let missing = [Source::Pods, Source::Workloads(BoundKind::Rollout)];
    for source in Source::all().filter(|source| !missing.contains(source)) {
        registry.begin_list(source);
        registry.end_list(source);
    }
    for source in missing {
        registry.skip(source);
    }
    assert!(!registry.is_ready(), "who uses an instance is not known");
    registry.end_list(Source::Pods);
    assert!(registry.is_ready());
}

#[test]
fn of_two_instances_for_an_app_the_older_is_it() {
    let mut registry = Registry::default();
    let mut younger = named("another", &json!({"appId": "checkout"}));
    younger.metadata.creation_timestamp =
        Some(k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(at(9)));
    registry.apply_instance(younger);
    registry.apply_instance(instance(&json!({})));
    let decision = decide(&registry);
    assert_eq!(names(&decision), ["apply", "update status"]);
    assert_eq!(reasons(&decision), [("another".to_owned(), "AppIdTaken")]);
    let (status, reason, _) = condition(&decision, "Ready");
    assert_eq!((status.as_str(), reason.as_str()), ("False", "AppIdTaken"));
}

#[test]
fn an_instance_that_is_leaving_is_left_alone() {
    let mut registry = Registry::default();
    let mut leaving = instance(&json!({}));
    leaving.metadata.deletion_timestamp = leaving.metadata.creation_timestamp.clone();
    registry.apply_instance(leaving);
    registry.apply_workload(shared("web", 0));
    assert_eq!(names(&decide(&registry)), [""; 0]);
}

/// As a sidecar would have them from its pod.
#[test]
fn pods_of_instances_are_pulled_and_placed_like_those_of_the_app() {
    let like = |strategy: &str, spec: &Value| {
        let mut registry = Registry::default();
        let mut web = shared("web", 10);
        web.pods = Pods::read(&json!({
            "imagePullSecrets": [{"name": "registry"}], "priorityClassName": "high",
            "tolerations": [{"key": "gpu"}], "nodeSelector": {"zone": "a"},
        }));
        registry.apply_workload(web);
        let mut said = json!({"strategy": strategy});
        for (key, value) in spec.as_object().unwrap() {
            said[key] = value.clone();
        }
        registry.apply_instance(instance(&said));
        let spec = template(&planned(registry.decide(&key(), at(1_000_000))))
            .spec
            .unwrap();
        serde_json::to_value(spec).unwrap()
    };
    let spec = like("DaemonSet", &json!({}));
    assert_eq!(spec["imagePullSecrets"], json!([{"name": "registry"}]));
    assert_eq!(spec["priorityClassName"], "high");
    assert_eq!(spec["tolerations"], json!([{"key": "gpu"}]));
    assert_eq!(spec["nodeSelector"]["zone"], "a");
    let spec = like(
        "Deployment",
        &json!({"imagePullSecrets": [{"name": "own"}], "tolerations": []}),
    );
    assert_eq!(spec["imagePullSecrets"], json!([{"name": "own"}]));
    assert_eq!(spec["nodeSelector"], json!({"kubernetes.io/os": "linux"}));
    assert_eq!(spec.get("tolerations"), None);
}
