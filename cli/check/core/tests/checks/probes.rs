//! What is found by asking pods, and when they are asked.

use jiff::SignedDuration;
use rstest::rstest;
use serde_json::{Value, json};
use trilby_check_core::{Facts, PodEndpoint, PodResponse, check};

use crate::cluster::{Cluster, names};
use crate::{BROKER, POD, condition};

/// The sound cluster with a pod of sentry that has run for five minutes.
fn cluster() -> Cluster {
    let mut cluster = Cluster::sound();
    let status = json!({"name": "dapr-sentry", "image": "i", "imageID": "i", "ready": true, "restartCount": 0,
        "state": {"running": {"startedAt": "2026-05-31T23:55:00Z"}}});
    let pod = json!({"metadata": {"labels": {"app": "dapr-sentry"}},
        "spec": {"containers": [{"name": "dapr-sentry"}]}, "status": {"containerStatuses": [status]}});
    cluster.patch("Pod dapr-system/sentry", &pod);
    cluster
}

/// What a sidecar says that has all it should, with these fields changed.
#[expect(
    clippy::unnecessary_wraps,
    reason = "a sidecar may also fail to answer"
)]
fn metadata(patch: &Value) -> Result<String, String> {
    let mut said = json!({"id": "checkout", "components": [{"name": "broker"}]});
    json_patch::merge(&mut said, patch);
    Ok(said.to_string())
}

/// Lets so many seconds pass, and answers all that is due then. Returns the pods that were asked.
fn ask(
    facts: &mut Facts,
    after: i64,
    sidecar: &Result<String, String>,
    metrics: &str,
) -> Vec<String> {
    let now = facts.time() + SignedDuration::from_secs(after);
    facts.set_time(now);
    let asked = facts.probes(now).into_iter().map(|request| {
        let text = match request.endpoint {
            PodEndpoint::Metadata => sidecar.clone(),
            _ => Ok(metrics.to_owned()),
        };
        let response = PodResponse { request, text };
        facts.record(&response, now);
        response.request.pod
    });
    asked.collect()
}

fn found(facts: &Facts) -> Vec<&'static str> {
    Vec::from_iter(names(&check("c", facts, &[])))
}

fn refusals(count: u32) -> String {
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
#[case(&["SidecarUnreachable"], Err("no answer in time".to_owned()), "")]
#[case(&["SidecarUnreachable"], Ok("<html>".to_owned()), "")]
#[case(&["MemoryNearLimit"], metadata(&json!({})), "process_resident_memory_bytes 99000000")]
#[case(&["ActorTableLarge"], metadata(&json!({})), "dapr_placement_table_size_bytes{host_namespace=\"shop\"} 3500000")]
#[case(&["SigningFailing"], metadata(&json!({})), &refusals(10))]
#[case(&[], metadata(&json!({})), &refusals(9))]
fn pods_tell_what_objects_do_not(
    #[case] expected: &[&str],
    #[case] sidecar: Result<String, String>,
    #[case] metrics: &str,
) {
    let mut facts = cluster().facts();
    ask(&mut facts, 0, &sidecar, metrics);
    assert_eq!(found(&facts), expected);
}

#[test]
fn a_new_component_has_time_to_load_and_is_looked_for_then() {
    let mut cluster = cluster();
    let writer = json!({"manager": "kubectl", "time": "2026-06-01T00:00:00Z"});
    cluster.patch(BROKER, &json!({"metadata": {"managedFields": [writer]}}));
    let (mut facts, without) = (cluster.facts(), metadata(&json!({"components": []})));
    ask(&mut facts, 0, &without, "");
    assert_eq!(ask(&mut facts, 14, &without, ""), [""; 0]);
    assert_eq!(found(&facts), [""; 0]);
    ask(&mut facts, 1, &without, "");
    assert_eq!(found(&facts), ["ResourceNotLoaded"]);
    ask(&mut facts, 20, &metadata(&json!({})), "");
    assert_eq!(found(&facts), [""; 0]);
}

#[test]
fn one_sidecar_of_an_app_is_asked_and_seldom() {
    let mut cluster = cluster();
    let mut older = cluster.get(POD);
    older["metadata"]["name"] = "older".into();
    older["status"]["containerStatuses"][0]["state"]["running"]["startedAt"] =
        "2026-04-01T00:00:00Z".into();
    cluster.patch("Pod shop/older", &older);
    let mut facts = cluster.facts();
    let mut sidecars = |after| {
        let mut asked = ask(&mut facts, after, &metadata(&json!({})), "");
        asked.retain(|it| it != "sentry" && !it.starts_with("placement"));
        asked.join(" ")
    };
    assert_eq!([0, 19, 1].map(&mut sidecars), ["older", "", "older"]);
}

#[test]
fn what_has_a_known_cause_is_told_once() {
    let mut cluster = cluster();
    cluster.patch(
        BROKER,
        &condition("SecretsResolved", "False", "SecretNotFound"),
    );
    let mut facts = cluster.facts();
    ask(&mut facts, 0, &metadata(&json!({"components": []})), "");
    assert_eq!(found(&facts), ["SecretNotFound"]);
}

#[test]
fn refusals_count_while_they_go_on_however_old_sentry_is() {
    let mut facts = cluster().facts();
    let mut is_told_after = |minutes: u32, count: &dyn Fn(u32) -> u32| {
        for minute in 1..=minutes {
            ask(
                &mut facts,
                60,
                &metadata(&json!({})),
                &refusals(count(minute)),
            );
        }
        found(&facts) == ["SigningFailing"]
    };
    assert!(!is_told_after(1000, &|_| 0));
    assert!(is_told_after(10, &|minute| minute * 5));
    assert!(!is_told_after(25, &|_| 50));
}

#[test]
fn where_no_pod_answers_that_is_said_once() {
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
            .map(|it| it.name())
            .any(|it| it == "ResourceNotLoaded")
    );
}

#[test]
fn the_error_of_a_pod_has_no_terminal_escape_sequences() {
    let mut facts = cluster().facts();
    for request in facts.probes(facts.time()) {
        let text = Err("a\u{1b}]52;c;eA==\u{7}\nb".to_owned());
        facts.record(&PodResponse { request, text }, facts.time());
    }
    assert_eq!(check("c", &facts, &[]).not_read[0].cause, "a ]52;c;eA==  b");
}
