//! Tests that the debug log explains why a pod gets no sidecar.

use rstest::rstest;
use serde_json::{Value, json};
use trilby_runtime::CapturedLog;

use crate::{
    common::review,
    webhook::{mutate, offline_router},
};

#[rstest]
#[case::injected("/uid", json!("u1"), "injected sidecar")]
#[case::disabled(
    "/object/metadata/annotations/dapr.io~1enabled", json!("false"), "does not request a sidecar")]
#[case::unauthorized("/userInfo/username", json!("jane"), "the caller is not allowed")]
#[case::own_sidecar("/object/spec/containers/0/name", json!("daprd"), "already has a sidecar")]
#[case::rejected("/object/metadata/annotations/dapr.io~1app-id", json!("My App"), "rejected pod")]
#[case::shared(
    "/object/metadata/annotations",
    json!({"dapr.io/enabled": "true", "dapr.io/app-id": "app", "trilby.dev/mode": "shared-daemonset"}),
    "bound pod to a shared instance"
)]
#[tokio::test]
async fn decision_has_the_name_of_the_pod(
    #[case] field: &str,
    #[case] value: Value,
    #[case] decision: &str,
) {
    let log = CapturedLog::start();
    let mut review = review(&[("env", "PASSWORD=hunter2")]);
    let request = &mut review["request"];
    request["object"]["metadata"]["name"].take();
    request["object"]["metadata"]["generateName"] = "cart-7d9-".into();
    *request.pointer_mut(field).unwrap() = value;
    mutate(offline_router(), &review).await;

    let text = log.text();
    let mut lines = text
        .lines()
        .filter(|line| line.contains(r#""pod":"cart-7d9-""#));
    assert!(lines.any(|line| line.contains(decision)), "{text}");
    assert!(!text.contains("hunter2"), "{text}");
    let inputs = log.find("reviewing pod").unwrap();
    assert_eq!(inputs["user"], review["request"]["userInfo"]["username"]);
}
