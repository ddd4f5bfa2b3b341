use rstest::rstest;
use serde_json::{Value, json};

use super::*;
use crate::fixtures::{at, key, planned, shared};
use crate::{ObjectKind, Outcome, Registry, WatchedKind, fixtures};

fn outcome() -> Outcome {
    Outcome {
        domain: "cluster.local".to_owned(),
        ..Outcome::default()
    }
}

/// Returns the plan for an instance with one workload. `deployment` is the instance's observed
/// Deployment, and `ready` holds the readiness of each app endpoint.
fn plan(spec: &Value, deployment: Option<&Value>, ready: &[bool]) -> Plan {
    let mut registry = Registry::default();
    registry.apply_workload(shared("web", 10));
    registry.apply_instance(fixtures::instance(spec));
    if let Some(deployment) = deployment {
        let mut object = deployment.clone();
        object["metadata"] = json!({
            "name": "checkout-shared", "namespace": "shop", "uid": "d",
            "labels": {"trilby.dev/instance": "checkout"},
        });
        registry.apply(WatchedKind::Objects(ObjectKind::Deployment), &object);
    }
    let endpoints = ready
        .iter()
        .map(|ready| json!({"addresses": [], "conditions": {"ready": ready}}));
    let slice = json!({
        "metadata": {"name": "s", "namespace": "shop", "labels": {
            "trilby.dev/instance": "checkout", "kubernetes.io/service-name": "checkout-shared-app",
        }},
        "addressType": "IPv4", "endpoints": endpoints.collect::<Vec<_>>(),
    });
    registry.apply(WatchedKind::EndpointSlices, &slice);
    planned(crate::decide(&registry, &key(), at(1_000_000)))
}

fn condition(status: &SharedInstanceStatus, type_: &str) -> (String, String, String) {
    let conditions = status.conditions.as_ref().unwrap();
    let found = conditions
        .iter()
        .find(|condition| condition.type_ == type_)
        .unwrap();
    (
        found.status.clone(),
        found.reason.clone(),
        found.message.clone(),
    )
}

#[rstest]
#[case::no_deployment(None, "False", "Starting")]
#[case::no_ready_replicas(Some(json!({"spec": {"replicas": 1}})), "False", "InstancesNotReady")]
#[case::zero_replicas(Some(json!({"spec": {"replicas": 0}})), "False", "NoInstances")]
#[case::ready(Some(json!({"spec": {"replicas": 2}, "status": {"readyReplicas": 1}})), "True", "InstancesReady")]
#[case::updating(Some(json!({"status": {"replicas": 2, "readyReplicas": 1, "updatedReplicas": 1}})), "True", "Updating")]
#[case::stalled(Some(json!({"status": {
    "replicas": 2, "readyReplicas": 1, "updatedReplicas": 1,
    "conditions": [{"type": "Progressing", "status": "False", "reason": "ProgressDeadlineExceeded"}],
}})), "True", "UpdateStalled")]
fn ready_condition_reflects_instance_pods(
    #[case] deployment: Option<Value>,
    #[case] status: &str,
    #[case] reason: &str,
) {
    let reported = plan(&json!({}), deployment.as_ref(), &[]).status(&outcome(), at(5));
    let (actual_status, actual_reason, _) = condition(&reported, "Ready");
    assert_eq!(
        (actual_status.as_str(), actual_reason.as_str()),
        (status, reason)
    );
}

#[rstest]
#[case::no_endpoints(json!({}), &[], "False", "NoReadyPod")]
#[case::unready(json!({}), &[false], "False", "NoReadyPod")]
#[case::ready(json!({}), &[false, true], "True", "PodsReady")]
#[case::no_app(json!({"annotations": {"dapr.io/app-port": "0"}}), &[], "False", "NoApp")]
#[case::external_host(json!({"app": {"host": "legacy.example", "port": 80}}), &[], "Unknown", "ExternalApp")]
fn app_ready_condition_reflects_app_endpoints(
    #[case] spec: Value,
    #[case] ready: &[bool],
    #[case] status: &str,
    #[case] reason: &str,
) {
    let reported = plan(&spec, None, ready).status(&outcome(), at(5));
    let (actual_status, actual_reason, message) = condition(&reported, "AppReady");
    assert_eq!(
        (actual_status.as_str(), actual_reason.as_str()),
        (status, reason)
    );
    assert!(!message.is_empty());
}

#[rstest]
#[case(0, "False", "PodsRejected")]
#[case(1, "True", "SomePodsRejected")]
fn quotes_why_pods_are_rejected(#[case] ready: i32, #[case] status: &str, #[case] reason: &str) {
    let failure = json!({
        "type": "ReplicaFailure", "status": "True", "reason": "FailedCreate",
        "message": "exceeded quota",
    });
    let deployment = json!({
        "spec": {"replicas": 2}, "status": {"readyReplicas": ready, "conditions": [failure]},
    });
    let reported = plan(&json!({}), Some(&deployment), &[]).status(&outcome(), at(5));
    let message = "failed to create a replica of the shared instance: exceeded quota";
    let expected = (status.to_owned(), reason.to_owned(), message.to_owned());
    assert_eq!(condition(&reported, "Ready"), expected);
}

#[rstest]
#[case::own_account("clerk", json!({}), true)]
#[case::default_account("default", json!({}), false)]
#[case::chosen_account("clerk", json!({"serviceAccountName": "daprd"}), false)]
fn reports_that_daprd_runs_as_another_account(
    #[case] account: &str,
    #[case] spec: Value,
    #[case] is_reported: bool,
) {
    let mut registry = Registry::default();
    let mut workload = shared("web", 10);
    workload.account = account.into();
    registry.apply_workload(workload);
    registry.apply_instance(fixtures::instance(&spec));
    let notices = crate::decide(&registry, &key(), at(5)).notices;
    let reasons: Vec<_> = notices.iter().map(|notice| notice.reason).collect();
    assert_eq!(
        reasons,
        Vec::from_iter(is_reported.then_some(Reason::ServiceAccountDiffers))
    );
}

#[test]
fn reports_https_urls_when_tls_is_enabled() {
    let outcome = Outcome {
        tls: true,
        ..outcome()
    };
    let reported = plan(&json!({}), None, &[]).status(&outcome, at(5));
    let urls = reported.urls.unwrap();
    let host = "https://checkout-shared.shop.svc.cluster.local";
    assert_eq!(urls.http.unwrap(), format!("{host}:3500"));
    assert_eq!(urls.grpc.unwrap(), format!("{host}:50001"));
}

#[test]
fn reports_missing_configuration() {
    let deployment = json!({"spec": {"replicas": 1}});
    let spec = json!({"annotations": {"dapr.io/config": "tracing"}});
    let plan = plan(&spec, Some(&deployment), &[]);
    assert_eq!(plan.missing_configuration_warning(true), None);
    let outcome = Outcome {
        warnings: plan
            .missing_configuration_warning(false)
            .into_iter()
            .collect(),
        ..outcome()
    };
    let (_, _, message) = condition(&plan.status(&outcome, at(5)), "Ready");
    assert!(
        message.starts_with("dapr.io/config: Configuration \"tracing\" does not exist"),
        "{message}"
    );
    assert!(message.contains("to check their status"), "{message}");
}

#[test]
fn reports_counts_workloads_and_urls() {
    let deployment = json!({"spec": {"replicas": 2}, "status": {"readyReplicas": 1}});
    let reported = plan(&json!({}), Some(&deployment), &[]).status(&outcome(), at(5));
    assert_eq!(reported.observed_generation, Some(3));
    assert_eq!(
        (reported.ready_instances, reported.desired_instances),
        (Some(1), Some(2))
    );
    assert_eq!(reported.bound_workloads.unwrap(), ["Deployment/web"]);
    assert_eq!(
        reported.urls.unwrap().grpc.unwrap(),
        "http://checkout-shared.shop.svc.cluster.local:50001"
    );
}

#[test]
fn reports_name_conflicts_and_errors() {
    let mut outcome = outcome();
    outcome.blocked = vec!["Service checkout-shared".to_owned()];
    let reported = plan(&json!({}), None, &[]).status(&outcome, at(5));
    assert_eq!(condition(&reported, "Ready").1, "NameTaken");
    outcome.error = Some("the image has no name".to_owned());
    let reported = plan(&json!({}), None, &[]).status(&outcome, at(5));
    let (status, reason, message) = condition(&reported, "Conflict");
    assert_eq!((status.as_str(), reason.as_str()), ("True", "NameTaken"));
    assert!(
        message.contains("Service checkout-shared; delete"),
        "{message}"
    );
    let (status, _, message) = condition(&reported, "Ready");
    assert_eq!(
        (status.as_str(), message.as_str()),
        ("False", "the image has no name")
    );
}

#[test]
fn transition_time_changes_only_with_condition_status() {
    let first = plan(&json!({}), None, &[]).status(&outcome(), at(5));
    let times = |status: &SharedInstanceStatus| {
        let all = status.conditions.clone().unwrap().into_iter();
        all.map(|condition| (condition.type_, condition.last_transition_time.0))
            .collect::<Vec<_>>()
    };
    let mut later = plan(&json!({}), None, &[true]);
    later.inputs.previous = first.clone();
    let second = later.status(&outcome(), at(9));
    let changed = |name: &str| {
        let second = times(&second);
        second
            .into_iter()
            .find(|(type_, _)| type_ == name)
            .unwrap()
            .1
    };
    assert_eq!(changed("AppReady"), at(9));
    assert_eq!((changed("Ready"), changed("Conflict")), (at(5), at(5)));
}

#[rstest]
#[case(Problem::MissingToken, "False", "CallsFailing")]
#[case(Problem::InvalidToken, "False", "CallsFailing")]
#[case(Problem::PodAtLimit, "False", "CallsFailing")]
#[case(Problem::ReplicaUnreachable, "False", "CallsFailing")]
#[case(Problem::CustomMetadata, "True", "InstancesReady")]
fn is_not_ready_while_calls_fail(
    #[case] problem: Problem,
    #[case] status: &str,
    #[case] reason: &str,
) {
    let deployment = json!({"spec": {"replicas": 1}, "status": {"readyReplicas": 1}});
    let mut plan = plan(&json!({}), Some(&deployment), &[true]);
    plan.inputs.problems.insert(problem);
    let expected = (status.to_owned(), reason.to_owned(), problem.to_string());
    assert_eq!(
        condition(&plan.status(&outcome(), at(5)), "Ready"),
        expected
    );
}
