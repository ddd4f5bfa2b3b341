//! Checks that the chart does not expose secrets or grant unnecessary privileges.

use expect_test::expect_file;
use rstest::rstest;
use serde_json::{Value, json};

use crate::chart::{named, objects, variable, workspace};

#[test]
#[ignore = "needs Helm"]
fn an_etcd_password_from_a_secret_is_not_in_the_pod_spec() {
    let objects = objects(&[
        "dapr_scheduler.etcdClientPassword=hunter2",
        "dapr_scheduler.etcdClientPasswordSecret=etcd",
    ]);
    let scheduler = named(&objects, "StatefulSet", "dapr-scheduler-server");
    assert!(!scheduler.to_string().contains("hunter2"), "{scheduler}");
    let source = json!({"secretKeyRef": {"name": "etcd", "key": "password"}});
    let variable = json!({"name": "ETCD_CLIENT_PASSWORD", "valueFrom": source});
    let env = &scheduler["spec"]["template"]["spec"]["containers"][0]["env"];
    assert!(env.as_array().unwrap().contains(&variable), "{env}");
}

#[rstest]
#[ignore = "needs Helm"]
fn sidecar_logs_stay_out_of_the_pod_status(
    #[values("dapr-sidecar-injector", "dapr-shared-instances")] deployment: &str,
) {
    let objects = objects(&[]);
    let policy = variable(&objects, deployment, "SIDECAR_TERMINATION_MESSAGE_POLICY");
    assert_eq!(policy.as_deref(), Some("File"));
}

/// Makes every change to the rights of the optional controllers visible in a review. The default
/// rendering does the same for the five services.
#[test]
#[ignore = "needs Helm"]
fn list_of_optional_permissions_is_up_to_date() {
    let default = objects(&[]);
    let all = objects(&[
        "global.sidecarRollouts.enabled=true",
        "dapr_sidecar_injector.shutdownDelaySeconds=25",
        "dapr_scheduler.backups.enabled=true",
    ]);
    let added = all.iter().filter(|object| !default.contains(object));
    let list: String = added.flat_map(permissions).collect();
    expect_file![workspace().join("charts/tests/optional-permissions.txt")].assert_eq(&list);
}

/// Returns one line for each rule of a Role or a `ClusterRole`.
fn permissions(role: &Value) -> impl Iterator<Item = String> {
    let rules = role["rules"].as_array().into_iter().flatten();
    rules.map(|rule| format!("{} {} {rule}\n", role["kind"], role["metadata"]["name"]))
}
