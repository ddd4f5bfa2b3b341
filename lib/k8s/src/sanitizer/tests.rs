use k8s_openapi::api::{
    apps::v1::StatefulSet,
    batch::v1::CronJob,
    coordination::v1::Lease,
    core::v1::{Event, Node, Pod},
    policy::v1::PodDisruptionBudget,
};
use rstest::rstest;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::*;

/// Sanitizes a body, and checks that the size of the chunks does not affect the result.
fn sanitized(body: &str) -> String {
    let mut sanitizer = Sanitizer::default();
    let bytes = body.bytes().flat_map(|byte| sanitizer.sanitize(&[byte]));
    let output = String::from_utf8(bytes.collect()).unwrap();
    assert_eq!(
        Sanitizer::default().sanitize(body.as_bytes()),
        output.as_bytes()
    );
    output
}

/// Builds a JSON object that has `value` at the dot-separated `path`. In the path, `[]` stands for
/// an array.
fn at(path: &str, value: &str) -> Value {
    path.rsplit('.')
        .fold(json!(value), |inner, name| match name {
            "[]" => json!([inner]),
            name => json!({name: inner}),
        })
}

fn nested(depth: usize) -> Value {
    (0..depth).fold(json!("]"), |inner, _| json!({"a": inner}))
}

fn parses<K: DeserializeOwned>(json: &str) -> bool {
    serde_json::from_str::<K>(json).is_ok()
}

#[rstest]
#[case(parses::<Pod>, "metadata.managedFields.[].time")]
#[case(parses::<Pod>, "metadata.deletionTimestamp")]
#[case(parses::<Pod>, "status.conditions.[].lastProbeTime")]
#[case(parses::<Pod>, "status.containerStatuses.[].state.running.startedAt")]
#[case(parses::<Pod>, "spec.volumes.[].ephemeral.volumeClaimTemplate.metadata.creationTimestamp")]
#[case(parses::<CronJob>, "spec.jobTemplate.spec.template.metadata.creationTimestamp")]
#[case(parses::<StatefulSet>, "spec.volumeClaimTemplates.[].status.conditions.[].lastProbeTime")]
#[case(parses::<Lease>, "spec.renewTime")]
#[case(parses::<Event>, "lastTimestamp")]
#[case(parses::<Event>, "series.lastObservedTime")]
#[case(parses::<Node>, "spec.taints.[].timeAdded")]
#[case(parses::<PodDisruptionBudget>, "status.disruptedPods.web")]
fn out_of_range_times_are_clamped(#[case] parses: fn(&str) -> bool, #[case] path: &str) {
    for (time, expected) in [
        ("9999-12-31T23:59:59Z", LATEST),
        ("10000-01-01T09:59:59Z", LATEST),
        ("-0001-12-31T14:00:00Z", EARLIEST),
    ] {
        assert!(!parses(&at(path, time).to_string()), "{time}");
        assert!(parses(&at(path, expected).to_string()), "{expected}");
        for envelope in ["", "items.[].", "object."] {
            let path = format!("{envelope}{path}");
            let output = sanitized(&format!("{:#}", at(&path, time)));
            assert_eq!(output, format!("{:#}", at(&path, expected)));
        }
    }
}

#[rstest]
#[case::annotation("metadata.annotations.expiry-time")]
#[case::label("metadata.labels.creationTimestamp")]
#[case::template_annotation("spec.template.metadata.annotations.time")]
#[case::config_map("data.endTime")]
#[case::environment("spec.containers.[].env.[].value")]
#[case::subscription("spec.metadata.creationTimestamp")]
#[case::component("spec.metadata.[].value.metadata.managedFields.[].time")]
#[case::termination_message("status.containerStatuses.[].state.terminated.message")]
fn user_data_is_unchanged(#[case] path: &str) {
    for value in ["9999-12-31", "9999-12-31T23:59:59Z"] {
        for envelope in ["", "items.[].", "object."] {
            let body = at(&format!("{envelope}{path}"), value).to_string();
            assert_eq!(sanitized(&body), body);
        }
    }
}

#[rstest]
#[case::valid_time(at("status.startTime", "2026-01-01T00:00:00Z"))]
#[case::long_string(at("status.startTime", &"9999-12-31".repeat(20)))]
#[case::null(json!({"metadata": {"creationTimestamp": null, "name": "9999-12-31"}}))]
#[case::json_in_a_string(at("metadata.name", r#"\"{{{"time":"9999-12-31\"#))]
#[case::deepest_parsable(nested(MAX_DEPTH))]
fn parsable_json_is_unchanged(#[case] body: Value) {
    let body = body.to_string();
    assert!(parses::<Value>(&body));
    assert_eq!(sanitized(&body), body);
}

#[rstest]
fn excessive_nesting_is_cut_and_later_events_are_repaired(#[values(124, 300)] depth: usize) {
    let metadata = json!({"managedFields": [{"fieldsV1": nested(depth)}], "name": "deep"});
    let deep = json!({"metadata": metadata}).to_string();
    assert!(!parses::<Pod>(&deep));
    let late = at("status.startTime", "9999-12-31T23:59:59Z");
    let output = sanitized(&format!("{deep}\n{late}\n"));
    let (deep, late) = output.split_once('\n').unwrap();
    let pod: Pod = serde_json::from_str(deep).unwrap();
    assert_eq!(pod.metadata.name.as_deref(), Some("deep"));
    assert!(parses::<Pod>(late));
}
