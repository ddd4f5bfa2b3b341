//! Runs the same scenarios about pods with Dapr's chart and with Trilby's, both with default
//! values. The test fails if Trilby does worse in any measure.

mod components;
mod injection;
mod measure;
mod services;
mod shutdown;

use serde_json::{Value, json};
use trilby_e2e::{Apps, modes::rolled_out};
use trilby_test_process::summary;

use crate::cluster::{
    live_switch::releases::{Implementation, Releases},
    stage::with_exclusive_empty_cluster,
};
use measure::Measure;

/// An image that no node has and that cannot be pulled.
const WRONG_IMAGE: &str = "docker.io/local/mistyped:1";

type Scenario = (&'static str, fn(&Apps<'_>) -> Vec<Measure>);

const SCENARIOS: [Scenario; 9] = [
    (
        "An app that needs 6 s to stop is deleted with a grace period of 15 s",
        shutdown::short_grace_period,
    ),
    ("An app fails its liveness probe", shutdown::hung_app),
    (
        "A Component is deleted and created again",
        components::recreated,
    ),
    (
        "A Component is created while one pod has a wrong image",
        components::beside_wrong_image,
    ),
    (
        "An app runs in the control plane's namespace",
        injection::control_plane_namespace,
    ),
    (
        "A Job's Component needs another container of its pod",
        injection::job_with_local_store,
    ),
    (
        "A Job's sidecar exits at once without another container of its pod",
        injection::job_with_exiting_sidecar,
    ),
    (
        "A pod template gets a typo in `trilby.dev/mode`",
        services::mistyped_mode,
    ),
    (
        "An app ID changes while the old pods still run",
        services::changed_app_id,
    ),
];

#[test]
#[ignore = "needs the local cluster"]
fn pods_do_no_worse_than_with_dapr() {
    with_exclusive_empty_cluster(|install, apps| {
        let releases = Releases::with_default_values(install);
        let dapr = run_scenarios(&releases, Implementation::Dapr, apps);
        let trilby = run_scenarios(&releases, Implementation::Trilby, apps);
        summary::table(
            "scenarios",
            "| Scenario | Measure | Dapr | Trilby | Result |\n|---|---|--:|--:|---|",
        );
        let mut worse = 0;
        for ((scenario, dapr), (_, trilby)) in dapr.iter().zip(&trilby) {
            let is_worse = trilby.value.is_worse_than(dapr.value);
            let result = if is_worse { "WORSE" } else { "ok" };
            let row = format!(
                "| {scenario} | {} | {} | {} | {result} |",
                dapr.name, dapr.value, trilby.value
            );
            summary::table("scenarios", row);
            worse += usize::from(is_worse);
        }
        summary::outcome(format!(
            "Worse than Dapr in {worse} of {} scenarios.",
            dapr.len()
        ));
        assert_eq!(worse, 0, "Trilby does worse than Dapr; see the table");
        for (scenario, dapr) in &dapr {
            assert!(
                dapr.value.is_success(),
                "the scenario compares nothing, because it fails with Dapr: {scenario}"
            );
        }
    });
}

/// Installs a control plane as on a new cluster, and returns each measure with its scenario.
fn run_scenarios(
    releases: &Releases<'_>,
    implementation: Implementation,
    apps: &Apps<'_>,
) -> Vec<(&'static str, Measure)> {
    releases.reinstall(implementation, apps);
    // Dapr's default sidecar does not meet the Pod Security level of the usual test namespace.
    let create = ["create", "namespace", apps.kube.namespace()];
    apps.kube.run(&create).unwrap();
    let mut measures = Vec::new();
    for (scenario, run) in SCENARIOS {
        measures.extend(run(apps).into_iter().map(|measure| (scenario, measure)));
        // The pods of one scenario must not take CPU time from the next.
        let delete = ["delete", "deployments,jobs,components", "--all"];
        apps.kube.run(&delete).unwrap();
        let delete = ["delete", "pods", "--all", "--grace-period=1"];
        apps.kube.run(&delete).unwrap();
    }
    measures
}

/// Deploys an app with `changes` to its Deployment's spec, which are a strategic merge patch.
fn deploy(apps: &Apps<'_>, name: &str, changes: &Value) {
    let manifest = apps.late(name, "dapr.io/log-level: info");
    let patch = format!("--patch={}", json!({"spec": changes}));
    let args = ["patch", "--local", "--filename=-", "--output=json", &patch];
    let patched = apps.kube.run_with_stdin(&args, &manifest).unwrap();
    apps.kube.apply(&patched).unwrap();
}

/// Like [`deploy`], but also waits until the app's pods are ready.
fn start(apps: &Apps<'_>, name: &str, changes: &Value) {
    deploy(apps, name, changes);
    rolled_out(apps, &format!("deployment/{name}")).unwrap();
}

/// Applies a strategic merge patch to the spec of a running Deployment.
fn update(apps: &Apps<'_>, name: &str, changes: &Value) {
    let patch = format!("--patch={}", json!({"spec": changes}));
    let args = ["patch", "deployment", name, &patch];
    apps.kube.run(&args).unwrap();
}

/// Returns the changes to a Deployment's spec that set `fields` in the app's container.
fn in_app_container(mut fields: Value) -> Value {
    fields["name"] = "app".into();
    json!({"template": {"spec": {"containers": [fields]}}})
}

/// Returns the statuses of the regular containers with this name, in all pods of an app.
fn container_statuses(apps: &Apps<'_>, app: &str, container: &str) -> Vec<Value> {
    let pods = apps.kube.pods(&format!("app={app}")).unwrap();
    pods.iter()
        .filter_map(|pod| pod["status"]["containerStatuses"].as_array())
        .flatten()
        .filter(|status| status["name"] == container)
        .cloned()
        .collect()
}
