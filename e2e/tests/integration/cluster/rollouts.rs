//! Tests automatic sidecar rollouts. The modules take minutes each, so they are long tests.

mod broken_images;
mod interruptions;
mod scale;
mod under_calls;

use std::process::Command;

use serde_json::{Value, json};
use trilby_cluster::images;
use trilby_e2e::{Apps, Kube, rollout};
use trilby_test_process::{output, program};
use trilby_test_tools::{Group, Progress, Tools};

use crate::cluster::stage::{local_cluster, with_own_control_plane, workspace};

#[test]
#[ignore = "needs the local cluster"]
fn demo_step_passes_and_the_account_can_change_only_its_annotation() {
    with_own_control_plane(&[], |install, apps| {
        let proof = rollout::demonstrate(install, apps, &next_image());
        println!("{}", proof.unwrap());
        // Unlike `kubectl patch`, a server-side apply does not need the right to get the object.
        let patch = |name: &str, template: Value| {
            let deployment = json!({
                "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name},
                "spec": {"template": template},
            });
            let apply = "apply --server-side --field-manager=test --force-conflicts --filename=-";
            as_controller(apps.kube, apply, &deployment)
        };
        let annotate = |key: &str| json!({"metadata": {"annotations": {key: "evil"}}});
        patch("back", annotate("trilby.dev/sidecar-revision")).unwrap();
        let image = json!({"spec": {"containers": [{"name": "app", "image": "evil"}]}});
        let control_plane = apps.kube.control_plane();
        let images = control_plane.json(&["get", "configmap", "dapr-sidecar-images"]);
        let mut images = images.unwrap();
        images["data"]["default"] = "evil".into();
        for result in [
            patch("back", image),
            patch("back", annotate("dapr.io/sidecar-image")),
            patch("redis", annotate("trilby.dev/sidecar-revision")),
            as_controller(apps.kube, "delete pods --selector=app=back", &Value::Null),
            as_controller(&control_plane, "replace --filename=-", &images),
        ] {
            let error = format!("{:#}", result.unwrap_err());
            assert!(error.contains("the rollout controller may"), "{error}");
        }
    });
}

/// Runs kubectl as the controller's service account, without storing the change.
fn as_controller(kube: &Kube, command: &str, stdin: &Value) -> anyhow::Result<String> {
    let namespace = kube.control_plane().namespace().to_owned();
    let account = format!("--as=system:serviceaccount:{namespace}:dapr-sidecar-rollouts");
    let flags = ["--dry-run=server", &account];
    let args: Vec<&str> = command.split(' ').chain(flags).collect();
    kube.run_with_stdin(&args, &stdin.to_string())
}

fn tools() -> Tools {
    Tools::ensure(&workspace(), &[Group::Daprd], Progress).unwrap()
}

/// Loads a second working sidecar image, and returns its name.
pub(crate) fn next_image() -> String {
    let image = images::next_daprd(&tools()).unwrap();
    let name = image.name.clone();
    local_cluster().load(&[image], Progress).unwrap();
    name
}

fn wait_for_phase(apps: &Apps<'_>, phase: &str) -> Value {
    let is_reached = |status: &Value| status["phase"] == phase && status["restarts"][0].is_null();
    rollout::wait_until(apps, &format!("the phase is {phase}"), is_reached).unwrap()
}

/// Runs `trilby rollout`, and returns its output.
fn cli(apps: &Apps<'_>, args: &[&str]) -> anyhow::Result<String> {
    let mut trilby = Command::new(program("trilby"));
    trilby.arg("rollout").args(args);
    output(trilby.args(["--namespace", apps.kube.control_plane().namespace()]))
}

/// Keeps the rollout away from `front`, so that this app can generate calls all the time.
fn opt_out_front(apps: &Apps<'_>) {
    let template = json!({"metadata": {"annotations": {"trilby.dev/restart-window": "never"}}});
    let patch = format!("--patch={}", json!({"spec": {"template": template}}));
    let args = ["patch", "deployment", "front", &patch];
    apps.kube.run(&args).unwrap();
    apps.ready().unwrap();
}
