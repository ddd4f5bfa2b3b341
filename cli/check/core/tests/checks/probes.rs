//! Tests the findings that come from probing pods, and the probe schedule.

use jiff::SignedDuration;
use rstest::rstest;
use serde_json::{Value, json};
use trilby_check_core::{Facts, PodEndpoint, PodResponse, check};

use crate::cluster::{Cluster, names};
use crate::{BROKER, POD, condition};

/// Returns the healthy cluster with a sentry pod that has been running for five minutes.
fn cluster() -> Cluster {
    let mut cluster = Cluster::healthy();
    let status = json!({"name": "dapr-sentry", "image": "i", "imageID": "i", "ready": true, "restartCount": 0,
        "state": {"running": {"startedAt": "2026-05-31T23:55:00Z"}}});
    let pod = json!({"metadata": {"labels": {"app": "dapr-sentry"}},
        "spec": {"containers": [{"name": "dapr-sentry"}]}, "status": {"containerStatuses": [status]}});
    cluster.patch("Pod dapr-system/sentry", &pod);
    cluster
}

/// Returns the metadata response of a healthy sidecar, with `patch` applied.
#[expect(
    clippy::unnecessary_wraps,
    reason = "matches the type of a failed probe"
)]
fn metadata(patch: &Value) -> Result<String, String> {
    let mut response = json!({"id": "checkout", "components": [{"name": "broker"}]});
    json_patch::merge(&mut response, patch);
    Ok(response.to_string())
}

/// Advances the time by `after` seconds and responds to all probes that are due. Returns the names
/// of the probed pods.
fn run_probes(
    facts: &mut Facts,
    after: i64,
    sidecar: &Result<String, String>,
    metrics: &str,
) -> Vec<String> {
    let now = facts.time() + SignedDuration::from_secs(after);
    facts.set_time(now);
    let probed = facts.probes(now).into_iter().map(|request| {
        let text = match request.endpoint {
            PodEndpoint::Metadata => sidecar.clone(),
            _ => Ok(metrics.to_owned()),
        };
        let response = PodResponse { request, text };
        facts.record(&response, now);
        response.request.pod
    });
    probed.collect()
}

fn found(facts: &Facts) -> Vec<&'static str> {
    Vec::from_iter(names(&check("c", facts, &[])))
}

fn rejections(count: u32) -> String {
    format!("dapr_sentry_cert_sign_failure_total{{reason=\"validator\"}} {count}")
}

#[rstest]
#[case(&[], metadata(&json!({})), "process_resident_memory_bytes 90000000")]
#[case(&["ResourceNotLoaded"], metadata(&json!({"components": []})), "")]
#[case(&["ActorStoreMissing"], metadata(&json!({"workflows": {"connectedWorkers": 1}})), "")]
#[case(&["ActorStoreMissing"], metadata(&json!({"actorRuntime": {"activeActors": [{"type": "cart"}]}})), "")]
#[case(&["DuplicateSubscription"], metadata(&json!({"subscriptions": [
    {"pubsubname": "broker", "topic": "orders", "type": "PROGRAMMATIC"}]})), "")]
#[case(&["PubsubNotFound"], metadata(&json!({"subscriptions": [
    {"pubsubname": "brokers", "topic": "orders", "type": "PROGRAMMATIC"}]})), "")]
#[case(&[], metadata(&json!({"subscriptions": [
    {"pubsubname": "broker", "topic": "orders", "type": "DECLARATIVE"},
    {"pubsubname": "broker", "topic": "refunds", "type": "PROGRAMMATIC"}]})), "")]
#[case(&["SidecarUnreachable"], Err("request timed out".to_owned()), "")]
#[case(&["SidecarUnreachable"], Ok("<html>".to_owned()), "")]
#[case(&["MemoryNearLimit"], metadata(&json!({})), "process_resident_memory_bytes 99000000")]
#[case(&["ActorTableLarge"], metadata(&json!({})), "dapr_placement_table_size_bytes{host_namespace=\"shop\"} 3500000")]
#[case(&["SigningFailing"], metadata(&json!({})), &rejections(10))]
#[case(&[], metadata(&json!({})), &rejections(9))]
fn reports_findings_from_pod_responses(
    #[case] expected: &[&str],
    #[case] sidecar: Result<String, String>,
    #[case] metrics: &str,
) {
    let mut facts = cluster().facts();
    run_probes(&mut facts, 0, &sidecar, metrics);
    assert_eq!(found(&facts), expected);
}

#[test]
fn new_component_is_checked_after_its_load_time() {
    let mut cluster = cluster();
    let writer = json!({"manager": "kubectl", "time": "2026-06-01T00:00:00Z"});
    cluster.patch(BROKER, &json!({"metadata": {"managedFields": [writer]}}));
    let mut facts = cluster.facts();
    let without = metadata(&json!({"components": []}));
    run_probes(&mut facts, 0, &without, "");
    assert_eq!(run_probes(&mut facts, 14, &without, ""), [""; 0]);
    assert_eq!(found(&facts), [""; 0]);
    run_probes(&mut facts, 1, &without, "");
    assert_eq!(found(&facts), ["ResourceNotLoaded"]);
    run_probes(&mut facts, 20, &metadata(&json!({})), "");
    assert_eq!(found(&facts), [""; 0]);
}

#[test]
fn probes_one_sidecar_per_app_at_the_minimum_interval() {
    let mut cluster = cluster();
    let mut older = cluster.get(POD);
    older["metadata"]["name"] = "older".into();
    older["status"]["containerStatuses"][0]["state"]["running"]["startedAt"] =
        "2026-04-01T00:00:00Z".into();
    cluster.patch("Pod shop/older", &older);
    let mut facts = cluster.facts();
    let mut sidecars = |after| {
        let mut probed = run_probes(&mut facts, after, &metadata(&json!({})), "");
        probed.retain(|pod| pod != "sentry" && !pod.starts_with("placement"));
        probed.join(" ")
    };
    assert_eq!([0, 19, 1].map(&mut sidecars), ["older", "", "older"]);
}

#[test]
fn does_not_report_symptom_of_known_cause() {
    let mut cluster = cluster();
    cluster.patch(
        BROKER,
        &condition("SecretsResolved", "False", "SecretNotFound"),
    );
    let mut facts = cluster.facts();
    run_probes(&mut facts, 0, &metadata(&json!({"components": []})), "");
    assert_eq!(found(&facts), ["SecretNotFound"]);
}

#[test]
fn reports_only_recent_rejections_regardless_of_sentry_uptime() {
    let mut facts = cluster().facts();
    let mut is_reported_after = |minutes: u32, count: &dyn Fn(u32) -> u32| {
        for minute in 1..=minutes {
            run_probes(
                &mut facts,
                60,
                &metadata(&json!({})),
                &rejections(count(minute)),
            );
        }
        found(&facts) == ["SigningFailing"]
    };
    assert!(!is_reported_after(1000, &|_| 0));
    assert!(is_reported_after(10, &|minute| minute * 5));
    assert!(!is_reported_after(25, &|_| 50));
}

#[test]
fn reports_one_unread_source_when_all_probes_fail() {
    let mut facts = cluster().facts();
    for request in facts.probes(facts.time()) {
        let text = Err("forbidden".to_owned());
        facts.record(&PodResponse { request, text }, facts.time());
    }
    let report = check("c", &facts, &[]);
    assert_eq!(report.findings, []);
    let unchecked = report.not_read[0].not_checked.iter();
    assert!(
        unchecked
            .map(|reason| reason.name())
            .any(|name| name == "ResourceNotLoaded")
    );
}

#[test]
fn strips_terminal_escape_sequences_from_pod_errors() {
    let mut facts = cluster().facts();
    for request in facts.probes(facts.time()) {
        let text = Err("a\u{1b}]52;c;eA==\u{7}\nb".to_owned());
        facts.record(&PodResponse { request, text }, facts.time());
    }
    assert_eq!(check("c", &facts, &[]).not_read[0].cause, "a ]52;c;eA==  b");
}

#[test]
fn stalled_workflows_are_named_and_an_incomplete_search_is_reported() {
    let mut facts = cluster().facts();
    run_probes(&mut facts, 0, &metadata(&json!({})), "");
    assert_eq!(facts.begin_workflow_search(), []);
    let with_worker = metadata(&json!({"workflows": {"connectedWorkers": 1}}));
    run_probes(&mut facts, 60, &with_worker, "");
    let (workload, port) = facts.begin_workflow_search().remove(0);
    assert_eq!(port.port, 50001);
    let ids = (10..40).map(|number| format!("order-{number}")).collect();
    facts.record_stalled_workflows(workload, ids, Some("timed out"));
    let report = check("c", &facts, &[]);
    let mut findings = report.findings.iter();
    let stalled = findings.find(|finding| finding.reason.name() == "WorkflowStalled");
    let message = &stalled.unwrap().message;
    assert!(message.contains("(30): order-10, "), "{message}");
    assert!(message.ends_with("order-19"), "{message}");
    assert!(report.not_read[0].cause.ends_with(": timed out"));
}
