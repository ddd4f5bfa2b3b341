//! Tests pods to which a service mesh adds a proxy. A webhook imitates Istio's injection, because
//! Istio's proxy cannot be installed from the package registries.

mod webhook;

use std::time::Duration;

use serde_json::{Value, json};
use trilby_e2e::{Apps, pod};
use trilby_test_process::until;

use crate::cluster::{check::finding_names, late, stage::with_shutdown_delay};
use webhook::{NATIVE, PROXY_PORT};

const TIMEOUT: Duration = Duration::from_mins(2);

#[test]
#[ignore = "needs the local cluster"]
fn apps_and_jobs_work_next_to_classic_and_native_proxies() {
    with_shutdown_delay(|_, apps| {
        webhook::install(apps);
        create_job(apps, "classic", false);
        create_job(apps, "native", true);
        for (name, is_native) in [("beside-classic", false), ("beside-native", true)] {
            late::start(apps, name, &format!("{NATIVE}: \"{is_native}\""));
            proxy_runs_during_the_shutdown_delay(apps, name);
        }
        let complete = [
            "wait",
            "--for=condition=Complete",
            "job/native",
            "--timeout=2m",
        ];
        apps.kube.run(&complete).unwrap();
        // Like a real classic proxy, the imitation keeps the pod running after the app has exited.
        until(
            "the Job next to a classic proxy has done its work",
            TIMEOUT,
            || {
                let pods = apps.kube.pods("job-name=classic")?;
                let app = pods
                    .first()
                    .map(|pod| &pod["status"]["containerStatuses"][0]);
                Ok(app
                    .filter(|app| app["state"]["terminated"]["exitCode"] == 0)
                    .map(drop))
            },
        )
        .unwrap();
        assert_eq!(
            finding_names(apps),
            ["MeshProxyBlocksJob of classic".to_owned()].into()
        );
    });
}

/// Deletes the app's pod, and checks that the app can still reach its proxy.
fn proxy_runs_during_the_shutdown_delay(apps: &Apps<'_>, app: &str) {
    let pod = pod(apps.kube, app).unwrap();
    apps.kube
        .run(&["delete", "deployment", app, "--wait=false"])
        .unwrap();
    apps.kube
        .run(&["delete", "pod", &pod, "--wait=false"])
        .unwrap();
    let url = format!("http://127.0.0.1:{PROXY_PORT}/hello");
    let load = json!({"urls": [url], "rate": 10, "seconds": 5}).to_string();
    let outcome = apps.kube.call(&pod, "load", Some(&load)).unwrap();
    let outcome: Value = serde_json::from_str(&outcome).unwrap();
    assert_eq!(outcome["failed"], 0, "{app}: {outcome}");
}

/// Creates a Job that reads a key through its sidecar, and retries until that succeeds.
fn create_job(apps: &Apps<'_>, name: &str, has_native_proxy: bool) {
    let mut back = apps.kube.json(&["get", "deployment", "back"]).unwrap();
    let mut spec = back["spec"]["template"]["spec"].take();
    spec["restartPolicy"] = "OnFailure".into();
    spec["containers"][0]["args"] = json!(["--get=/v1.0/state/statestore/key"]);
    spec["containers"][0]["readinessProbe"].take();
    let annotations = json!({"dapr.io/enabled": "true", "dapr.io/app-id": name, NATIVE: has_native_proxy.to_string()});
    let job = json!({
        "apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name},
        "spec": {"template": {"metadata": {"annotations": annotations}, "spec": spec}},
    });
    apps.kube.apply(&job.to_string()).unwrap();
}
