//! Tests a rollout that waits for its window, loses its controller, and is aborted.

use std::{thread, time::Duration};

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use trilby_e2e::{Apps, rollout};

use super::{cli, next_image, wait_for_phase};
use crate::cluster::stage::with_own_control_plane;

#[test]
#[ignore = "needs the local cluster"]
fn rollout_survives_a_closed_window_a_killed_controller_and_an_abort() {
    let next = next_image();
    with_own_control_plane(&[], |install, apps| {
        let previous = install.images.daprd.as_str();
        let [from, to] = [2, 3].map(|hours| {
            (Timestamp::now() + SignedDuration::from_hours(hours))
                .strftime("%H:%M")
                .to_string()
        });
        set_window(apps, &format!("{from}-{to}"));
        rollout::start(install, &next, &["global.sidecarRollouts.soakTime=15s"]).unwrap();
        wait_for_phase(apps, "Waiting");
        println!("{}", cli(apps, &["plan"]).unwrap());
        kill_controller(apps);
        thread::sleep(Duration::from_secs(20));
        assert_eq!(generations(apps), [1, 1]);

        set_window(apps, "always");
        for step in ["Updating", "Verifying"] {
            let is_reached = |status: &Value| status["restarts"][0]["step"] == step;
            rollout::wait_until(apps, &format!("the step is {step}"), is_reached).unwrap();
            kill_controller(apps);
        }
        cli(apps, &["pause"]).unwrap();
        wait_for_phase(apps, "Paused");
        assert_eq!(rollout::images(apps, "").unwrap(), [&next, previous]);

        cli(apps, &["abort"]).unwrap();
        let is_restarting = |status: &Value| status["restarts"][0]["step"] == "Updating";
        rollout::wait_until(apps, "the canary returns", is_restarting).unwrap();
        kill_controller(apps);
        wait_for_phase(apps, "Aborted");
        assert_eq!(rollout::images(apps, "").unwrap(), [previous; 2]);

        cli(apps, &["resume"]).unwrap();
        println!("{}", cli(apps, &["status", "--wait"]).unwrap());
        assert_eq!(rollout::images(apps, "").unwrap(), [next.as_str(); 2]);
        // `back` has moved forward, back and forward. No restart was repeated.
        assert_eq!(generations(apps), [4, 2]);
    });
}

fn set_window(apps: &Apps<'_>, window: &str) {
    let annotation = format!("trilby.dev/restart-window={window}");
    let namespace = apps.kube.namespace();
    let args = [
        "annotate",
        "--overwrite",
        "namespace",
        namespace,
        &annotation,
    ];
    apps.kube.run(&args).unwrap();
}

fn kill_controller(apps: &Apps<'_>) {
    let args = [
        "delete",
        "pods",
        "--selector=app=dapr-sidecar-rollouts",
        "--force",
    ];
    apps.kube.control_plane().run(&args).unwrap();
}

/// Returns the generations of the Deployments `back` and `front`. Each restart adds one.
fn generations(apps: &Apps<'_>) -> [u64; 2] {
    ["back", "front"].map(|name| {
        let deployment = apps.kube.json(&["get", "deployment", name]).unwrap();
        deployment["metadata"]["generation"].as_u64().unwrap()
    })
}
