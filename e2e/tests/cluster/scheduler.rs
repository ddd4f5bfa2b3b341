//! Our scheduler with real sidecars; what it does for them is a step of the demo.

use std::{fs, time::Duration};

use serde_json::{Value, json};
use trilby_cluster::until;
use trilby_e2e::{Apps, Install, steps};

use crate::stage::{stage, with_own_control_plane};

const LOST: &str = "dapr-scheduler-server-1";

/// What a node takes along that goes for good.
#[test]
fn a_replica_that_lost_its_disk_gets_the_data_from_the_others() {
    with_own_control_plane(&[], |install, apps| {
        let name = format!("late-{}", std::process::id());
        let path = format!("/v1.0-alpha1/jobs/{name}");
        let late = json!({"dueTime": "45s", "data": {"a": "b"}});
        steps::post(apps, "front", &path, &late).unwrap();
        lose_disk(install);
        until("the replica is back", Duration::from_mins(2), || {
            Ok(is_ready(install, LOST).then_some(()))
        })
        .unwrap();
        // The data has to be on its disk too, or it would not go on alone with one of the others.
        let other = ["delete", "pod", "dapr-scheduler-server-2", "--wait=false"];
        install.kube.control_plane().run(&other).unwrap();
        told_once(apps, &name);
        install.ready().unwrap();
    });
}

/// Only a real API server shows whether the scheduler has the permissions that this needs.
#[test]
fn the_jobs_of_a_deleted_namespace_are_deleted() {
    stage(|install, apps| {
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
            let mut words = messages.split_whitespace();
            Ok(words.find(|word| *word == apps.kube.namespace()).map(drop))
        })
        .unwrap();
    });
}

fn lose_disk(install: &Install<'_>) {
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
    let words = ["get", "pod", pod];
    let pod = install
        .kube
        .control_plane()
        .json(&words)
        .unwrap_or_default();
    pod["status"]["containerStatuses"][0]["ready"] == true
}

fn told_once(apps: &Apps<'_>, job: &str) {
    let job = json!({"job": job});
    let front = steps::told(apps, "front", &job.to_string()).unwrap();
    let received = apps.kube.call(&front, "received", None).unwrap();
    let received: Vec<Value> = serde_json::from_str(&received).unwrap();
    assert_eq!(received.iter().filter(|event| **event == job).count(), 1);
}
