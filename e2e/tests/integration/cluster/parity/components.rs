//! Scenarios in which two healthy replicas of an app must load a Component.

use std::time::Duration;

use serde_json::json;
use trilby_e2e::Apps;
use trilby_test_process::until;

use super::{Measure, WRONG_IMAGE, container_statuses, in_app_container, start, update};

const COMPONENT: &str = include_str!("../../../../manifests/late-component.yaml");
const DEADLINE: Duration = Duration::from_secs(30);

pub(super) fn recreated(apps: &Apps<'_>) -> Vec<Measure> {
    apps.kube.apply(COMPONENT).unwrap();
    let replicas = start_replicas(apps, "recreated");
    apps.kube.run(&["delete", "component", "late"]).unwrap();
    until("no replica has the Component", DEADLINE, || {
        let is_loaded = replicas.iter().any(|pod| has_component(apps, pod));
        Ok((!is_loaded).then_some(()))
    })
    .unwrap();
    vec![create_component(apps, &replicas)]
}

pub(super) fn beside_wrong_image(apps: &Apps<'_>) -> Vec<Measure> {
    let replicas = start_replicas(apps, "stuck");
    // The Deployment keeps both old pods, because the new pod never becomes ready.
    let container = json!({"image": WRONG_IMAGE});
    update(apps, "stuck", &in_app_container(container));
    until("the new pod's sidecar runs", Duration::from_mins(2), || {
        let sidecars = container_statuses(apps, "stuck", "daprd");
        let running = sidecars
            .iter()
            .filter(|status| status["state"]["running"].is_object());
        Ok((running.count() > replicas.len()).then_some(()))
    })
    .unwrap();
    vec![create_component(apps, &replicas)]
}

/// Starts two replicas of an app, and returns the names of their pods.
fn start_replicas(apps: &Apps<'_>, app: &str) -> Vec<String> {
    start(apps, app, &json!({"replicas": 2}));
    let pods = apps.kube.pods(&format!("app={app}")).unwrap();
    let names = pods.iter().map(|pod| pod["metadata"]["name"].as_str());
    names.map(|name| name.unwrap().to_owned()).collect()
}

fn create_component(apps: &Apps<'_>, replicas: &[String]) -> Measure {
    apps.kube.apply(COMPONENT).unwrap();
    Measure::time_until("Time until both healthy replicas have it", DEADLINE, || {
        replicas.iter().all(|pod| has_component(apps, pod))
    })
}

fn has_component(apps: &Apps<'_>, pod: &str) -> bool {
    apps.kube.call(pod, "api/state/late/key", None).is_ok()
}
