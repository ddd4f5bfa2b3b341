//! Scenarios about whether and how a pod gets its sidecar.

use std::time::Duration;

use serde_json::json;
use trilby_e2e::Apps;

use super::{Measure, container_statuses, start};

const JOB: &str = include_str!("../../../manifests/job-with-store.yaml");

/// Apps share the control plane's namespace if Dapr is a subchart of their own chart.
pub(super) fn control_plane_namespace(apps: &Apps<'_>) -> Vec<Measure> {
    let apps = &Apps {
        kube: &apps.kube.control_plane(),
        image: apps.image.clone(),
    };
    start(apps, "neighbor", &json!({}));
    let lacking = usize::from(container_statuses(apps, "neighbor", "daprd").is_empty());
    let delete = ["delete", "deployment", "neighbor"];
    apps.kube.run(&delete).unwrap();
    vec![Measure::failures("Pods without a sidecar", lacking)]
}

pub(super) fn job_with_local_store(apps: &Apps<'_>) -> Vec<Measure> {
    let manifests = JOB.replace("${IMAGE}", &apps.image);
    apps.kube.apply(&manifests).unwrap();
    let reads_state = || {
        let pods = apps.kube.pods("job-name=with-store").unwrap();
        pods.iter()
            .filter_map(|pod| pod["metadata"]["name"].as_str())
            .any(|pod| apps.kube.call(pod, "api/state/local/key", None).is_ok())
    };
    vec![Measure::time_until(
        "Time until the Job can use the Component",
        Duration::from_secs(90),
        reads_state,
    )]
}
