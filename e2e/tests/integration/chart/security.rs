//! Checks that the chart does not expose secrets or grant unnecessary privileges.

use rstest::rstest;
use serde_json::json;

use crate::chart::{named, objects, variable};

#[test]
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
fn sidecar_logs_can_be_kept_out_of_the_pod_status(
    #[values("dapr-sidecar-injector", "dapr-shared-instances")] deployment: &str,
) {
    let objects = objects(&[
        "global.sharedInstances.enabled=true",
        "dapr_sidecar_injector.sidecarTerminationMessagePolicy=File",
    ]);
    let policy = variable(&objects, deployment, "SIDECAR_TERMINATION_MESSAGE_POLICY");
    assert_eq!(policy.as_deref(), Some("File"));
}
