//! Scenarios in which the kubelet stops an app's container.

use std::time::Duration;

use serde_json::{Value, json};
use trilby_e2e::{Apps, pod};
use trilby_test_process::until;

use super::{Measure, container_statuses, deploy, in_app_container, start};

const DEADLINE: Duration = Duration::from_mins(1);

/// Overrides the pod's grace period, as a drain or the shutdown of a spot node does.
pub(super) fn short_grace_period(apps: &Apps<'_>) -> Vec<Measure> {
    let container = json!({"args": ["--stop-delay-ms=6000"]});
    start(apps, "slow", &in_app_container(container));
    let name = pod(apps.kube, "slow").unwrap();
    let set_finalizers = |finalizers: Value| {
        let patch = format!(
            "--patch={}",
            json!({"metadata": {"finalizers": finalizers}})
        );
        let args = ["patch", "pod", &name, "--type=merge", &patch];
        apps.kube.run(&args).unwrap();
    };
    // The finalizer keeps the pod's status readable after its containers have exited.
    set_finalizers(json!(["trilby.dev/test"]));
    let delete = ["delete", "pod", &name, "--grace-period=15", "--wait=false"];
    apps.kube.run(&delete).unwrap();
    let exit_code = until("the app has exited", DEADLINE, || {
        let statuses = container_statuses(apps, "slow", "app");
        let exit_code = |status: &Value| status["state"]["terminated"]["exitCode"].as_i64();
        Ok(statuses.iter().find_map(exit_code))
    });
    set_finalizers(Value::Null);
    let killed = usize::from(exit_code.unwrap() != 0);
    vec![Measure::failures("Apps killed while stopping", killed)]
}

pub(super) fn hung_app(apps: &Apps<'_>) -> Vec<Measure> {
    let probe = json!({
        "httpGet": {"path": "/sleep/60000", "port": "http"},
        "initialDelaySeconds": 2, "periodSeconds": 1, "failureThreshold": 1,
    });
    let container = json!({"livenessProbe": probe});
    deploy(apps, "hung", &in_app_container(container));
    let holds = |condition: fn(&Value) -> bool| {
        let statuses = container_statuses(apps, "hung", "app");
        statuses.iter().any(condition)
    };
    until("the app runs", DEADLINE, || {
        Ok(holds(|status| status["state"]["running"].is_object()).then_some(()))
    })
    .unwrap();
    vec![Measure::time_until(
        "Time until the app is restarted",
        DEADLINE,
        || holds(|status| status["restartCount"] != 0),
    )]
}
