//! Tests the scheduler with real sidecars. The demo steps cover basic job delivery.

use std::{fs, time::Duration};

use serde_json::{Value, json};
use trilby_e2e::{Apps, Install, steps};
use trilby_test_process::until;

use crate::cluster::stage::{with_apps, with_own_control_plane};

const LOST: &str = "dapr-scheduler-server-1";

/// Checks that a scheduler replica recovers its data from its peers after losing its volume. Losing
/// the volume simulates the permanent loss of a node.
#[test]
#[ignore = "needs the local cluster"]
fn replica_with_lost_volume_recovers_data_from_peers() {
    with_own_control_plane(&[], |install, apps| {
        let name = format!("late-{}", std::process::id());
        let path = format!("/v1.0-alpha1/jobs/{name}");
        let late = json!({"dueTime": "45s", "data": {"a": "b"}});
        steps::post(apps, "front", &path, &late).unwrap();
        wipe_volume(install);
        until("the replica is ready again", Duration::from_mins(2), || {
            Ok(is_ready(install, LOST).then_some(()))
        })
        .unwrap();
        // Delete another replica, so that the quorum depends on the recovered replica and its data.
        let other = ["delete", "pod", "dapr-scheduler-server-2", "--wait=false"];
        install.kube.control_plane().run(&other).unwrap();
        assert_delivered_once(apps, &name);
        install.ready().unwrap();
    });
}

/// Checks that the scheduler deletes the jobs of a deleted namespace. The test needs a real API
/// server to verify that the scheduler has the necessary permissions.
#[test]
#[ignore = "needs the local cluster"]
fn the_jobs_of_a_deleted_namespace_are_deleted() {
    with_apps(|install, apps| {
        let job = json!({"dueTime": "24h", "data": {"a": "b"}});
        steps::post(apps, "front", "/v1.0-alpha1/jobs/tomorrow", &job).unwrap();
        apps.down().unwrap();
        let command = [
            "get",
            "events",
            "--field-selector=reason=NamespaceJobsDeleted",
            "--output=jsonpath={.items[*].message}",
        ];
        until("the deletion is reported", Duration::from_mins(2), || {
            let messages = install.kube.control_plane().run(&command)?;
            let mut tokens = messages.split_whitespace();
            Ok(tokens.find(|word| *word == apps.kube.namespace()).map(drop))
        })
        .unwrap();
    });
}

fn wipe_volume(install: &Install<'_>) {
    let kube = install.kube.control_plane();
    let claim = kube.json(&["get", "pvc", &format!("dapr-scheduler-data-dir-{LOST}")]);
    let volume = claim.unwrap()["spec"]["volumeName"]
        .as_str()
        .unwrap()
        .to_owned();
    let disk = install.workspace.join(".cache/cluster/disks").join(volume);
    for entry in fs::read_dir(disk).unwrap() {
        fs::remove_dir_all(entry.unwrap().path()).unwrap();
    }
    let pod = ["delete", "pod", LOST, "--grace-period=0", "--force"];
    kube.run(&pod).unwrap();
}

fn is_ready(install: &Install<'_>, pod: &str) -> bool {
    let kube = install.kube.control_plane();
    let pod = kube.get("v1", &format!("pods/{pod}")).unwrap_or_default();
    pod["status"]["containerStatuses"][0]["ready"] == true
}

fn assert_delivered_once(apps: &Apps<'_>, job: &str) {
    let job = json!({"job": job});
    let front = steps::wait_for_event(apps, "front", &job.to_string()).unwrap();
    let received = apps.kube.call(&front, "received", None).unwrap();
    let received: Vec<Value> = serde_json::from_str(&received).unwrap();
    assert_eq!(received.iter().filter(|event| **event == job).count(), 1);
}
