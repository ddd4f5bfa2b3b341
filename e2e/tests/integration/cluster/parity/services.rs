//! Scenarios in which a pod template changes, but the old pods keep running and need their Service.

use std::time::Duration;

use serde_json::{Value, json};
use trilby_e2e::Apps;
use trilby_test_process::until;

use super::{Measure, WRONG_IMAGE, in_app_container, start, update};

/// Time for which the Service is observed after the change.
const OBSERVATION: Duration = Duration::from_secs(10);

pub(super) fn mistyped_mode(apps: &Apps<'_>) -> Vec<Measure> {
    let annotations = json!({"trilby.dev/mode": "shared"});
    let changes = json!({"template": {"metadata": {"annotations": annotations}}});
    vec![observe_service(apps, "typo", &changes)]
}

pub(super) fn changed_app_id(apps: &Apps<'_>) -> Vec<Measure> {
    // The wrong image keeps the old pod running, as a slow rollout does.
    let mut changes = in_app_container(json!({"image": WRONG_IMAGE}));
    changes["template"]["metadata"] = json!({"annotations": {"dapr.io/app-id": "renamed"}});
    vec![observe_service(apps, "original", &changes)]
}

/// Starts an app and applies `changes` to its Deployment. Reports whether the app's Service then
/// stops reaching a ready pod.
fn observe_service(apps: &Apps<'_>, app: &str, changes: &Value) -> Measure {
    start(apps, app, &json!({}));
    until("the Service reaches a pod", Duration::from_mins(1), || {
        Ok(has_ready_endpoint(apps, app).then_some(()))
    })
    .unwrap();
    update(apps, app, changes);
    let lost = until("the Service reaches no pod", OBSERVATION, || {
        Ok((!has_ready_endpoint(apps, app)).then_some(()))
    });
    let count = usize::from(lost.is_ok());
    Measure::failures("Running apps that their Service no longer reaches", count)
}

fn has_ready_endpoint(apps: &Apps<'_>, app: &str) -> bool {
    let selector = format!("--selector=kubernetes.io/service-name={app}-dapr");
    let ready = "--output=jsonpath={.items[*].endpoints[*].conditions.ready}";
    let args = ["get", "endpointslices", &selector, ready];
    apps.kube.run(&args).unwrap().contains("true")
}
