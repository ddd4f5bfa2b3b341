//! Tests shared instances with Kubernetes Jobs that were written for a sidecar. Such a Job asks its
//! daprd to shut down.

use std::time::Duration;

use serde_json::Value;
use trilby_e2e::{Apps, modes::rolled_out};
use trilby_test_process::until;

use super::instances;
use crate::cluster::stage::with_apps;

const MANIFEST: &str = include_str!("../../../../manifests/bound-cron.yaml");

#[test]
#[ignore = "needs the local cluster"]
fn shutdown_request_from_a_job_does_not_stop_the_instance() {
    with_apps(|_, apps| {
        apps.kube
            .apply(&MANIFEST.replace("${IMAGE}", &apps.image))
            .unwrap();
        rolled_out(apps, "deployment/nightly-shared").unwrap();
        let before = instances(apps, "nightly");
        for run in ["nightly-1", "nightly-2"] {
            let args = ["create", "job", run, "--from=cronjob/nightly"];
            apps.kube.run(&args).unwrap();
            completed(apps, run);
        }
        let uids_and_restarts = |pods: &[Value]| -> Vec<(Value, Value)> {
            let uid_and_restarts = |pod: &Value| {
                let containers = &pod["status"]["containerStatuses"];
                (
                    pod["metadata"]["uid"].clone(),
                    containers[0]["restartCount"].clone(),
                )
            };
            pods.iter().map(uid_and_restarts).collect()
        };
        assert_eq!(
            uids_and_restarts(&instances(apps, "nightly")),
            uids_and_restarts(&before)
        );
    });
}

fn completed(apps: &Apps<'_>, job: &str) {
    let complete = || {
        let job = apps.kube.get("batch/v1", &format!("jobs/{job}"))?;
        Ok((job["status"]["succeeded"] == 1).then_some(()))
    };
    until(
        &format!("Job {job} completes"),
        Duration::from_mins(1),
        complete,
    )
    .unwrap_or_else(|error| panic!("{error:#}\n{}", apps.kube.pod_table()));
}
