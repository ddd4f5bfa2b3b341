//! Scenarios about whether and how a pod gets its sidecar.

use std::time::Duration;

use serde_json::json;
use trilby_e2e::Apps;

use super::{Measure, container_statuses, start};

const JOB: &str = include_str!("../../../../manifests/job-with-store.yaml");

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
        let pods = apps.kube.pods("app=with-store").unwrap();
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

/// daprd exits within a fraction of a second if its database refuses the connection. The kubelet must
/// still start the container that would provide the database. The pods start one after another,
/// because a busy node would keep daprd running for longer.
pub(super) fn job_with_exiting_sidecar(apps: &Apps<'_>) -> Vec<Measure> {
    const PODS: usize = 5;
    let manifests = JOB
        .replace("${IMAGE}", &apps.image)
        .replace("state.redis", "state.postgresql")
        .replace("redisHost", "connectionString")
        .replace("127.0.0.1:6379", "host=127.0.0.1");
    let all_run = || {
        let stores = container_statuses(apps, "with-store", "store");
        let running = stores.iter().filter(|status| status["started"] == true);
        let next = running.count() + 1;
        if next <= PODS {
            let next_job = manifests.replace("name: with-store", &format!("name: store-{next}"));
            apps.kube.apply(&next_job).unwrap();
        }
        next > PODS
    };
    vec![Measure::time_until(
        "Time until that container runs in five pods",
        Duration::from_mins(2),
        all_run,
    )]
}
