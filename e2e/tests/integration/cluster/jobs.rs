//! Tests that a Kubernetes Job with a sidecar finishes on its own. The app's exit code must
//! determine whether the Job succeeds.

use std::time::Duration;

use serde_json::Value;
use trilby_e2e::{Apps, pod};
use trilby_test_process::until;

use crate::cluster::stage::with_apps;

const MANIFEST: &str = include_str!("../../../manifests/jobs.yaml");
const SINGLE_PODS: &str = include_str!("../../../manifests/single-pods.yaml");

#[test]
#[ignore = "needs the local cluster"]
fn jobs_with_dapr_calls_complete_or_fail_by_their_own_exit_code() {
    with_apps(|_, apps| {
        apps.kube
            .apply(&MANIFEST.replace("${IMAGE}", &apps.image))
            .unwrap();
        assert_eq!(wait_for_result(apps, "calls"), "Complete");
        assert_eq!(app_log(apps, "calls"), pod(apps.kube, "back").unwrap());
        assert_eq!(wait_for_result(apps, "fails"), "Failed");
        assert!(app_log(apps, "fails").contains("404"));
        let cron = until("the CronJob creates a Job", Duration::from_secs(90), || {
            Ok(job_of_cron_job(apps))
        });
        let cron = cron.unwrap();
        assert_eq!(wait_for_result(apps, &cron), "Complete");
    });
}

/// The manifest explains each pod. A pod fails if one of its calls to daprd fails.
#[test]
#[ignore = "needs the local cluster"]
fn pods_without_a_job_use_their_sidecar_and_complete() {
    with_apps(|_, apps| {
        let kube = apps.kube;
        let printed = kube.apply(&SINGLE_PODS.replace("${IMAGE}", &apps.image));
        let printed = printed.unwrap();
        assert!(!printed.contains("Warning"), "{printed}");
        let succeeded = "--for=jsonpath={.status.phase}=Succeeded";
        for pod in ["pod/step", "pod/empty-config", "pod/migration"] {
            kube.run(&["wait", succeeded, "--timeout=2m", pod])
                .unwrap_or_else(|error| panic!("{error:#}\n{}", kube.pod_table()));
        }
    });
}

/// Waits until a Job finishes, and returns `Complete` or `Failed`.
fn wait_for_result(apps: &Apps<'_>, job: &str) -> String {
    let outcome = || {
        let job = apps.kube.get("batch/v1", &format!("jobs/{job}"))?;
        let conditions = job["status"]["conditions"].as_array().cloned();
        let last = |condition: &Value| {
            let kind = condition["type"].as_str().unwrap_or_default();
            let last = ["Complete", "Failed"].contains(&kind) && condition["status"] == "True";
            last.then(|| kind.to_owned())
        };
        Ok(conditions.unwrap_or_default().iter().find_map(last))
    };
    until(
        &format!("Job {job} finishes"),
        Duration::from_mins(1),
        outcome,
    )
    .unwrap_or_else(|error| panic!("{error:#}\n{}", apps.kube.pod_table()))
}

/// Returns the log of the Job's app container.
fn app_log(apps: &Apps<'_>, job: &str) -> String {
    let job = format!("job/{job}");
    let args = ["logs", &job, "--container=app"];
    apps.kube.run(&args).unwrap().trim().to_owned()
}

fn job_of_cron_job(apps: &Apps<'_>) -> Option<String> {
    let jobs = apps.kube.get("batch/v1", "jobs").unwrap();
    let mut names = jobs["items"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(|job| job["metadata"]["name"].as_str());
    names
        .find(|name| name.starts_with("tick-"))
        .map(str::to_owned)
}
