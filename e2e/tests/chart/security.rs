//! Secrets and privileges that the chart must not expose.

use rstest::rstest;
use serde_json::{Value, json};

use crate::{named, objects, variable};

const CHART_SECRET: &str = "dapr-scheduler-etcd-client";

#[rstest]
#[case::from_values("", CHART_SECRET, json!("aHVudGVyMg=="))]
#[case::from_existing_secret("existing", "existing", Value::Null)]
fn the_etcd_password_is_not_in_the_pod_spec(
    #[case] existing: &str,
    #[case] secret: &str,
    #[case] stored: Value,
) {
    let objects = objects(&[
        "dapr_scheduler.etcdClientPassword=hunter2",
        &format!("dapr_scheduler.etcdClientPasswordSecret={existing}"),
    ]);
    let scheduler = named(&objects, "StatefulSet", "dapr-scheduler-server");
    assert!(!scheduler.to_string().contains("hunter2"), "{scheduler}");
    let source = json!({"secretKeyRef": {"name": secret, "key": "password"}});
    let variable = json!({"name": "ETCD_CLIENT_PASSWORD", "valueFrom": source});
    let env = &scheduler["spec"]["template"]["spec"]["containers"][0]["env"];
    assert!(env.as_array().unwrap().contains(&variable), "{env}");
    let created = named(&objects, "Secret", CHART_SECRET);
    assert_eq!(created["data"]["password"], stored);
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
