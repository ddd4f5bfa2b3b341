//! Tests the impact of a Component that fails to load. With canary rollouts, the failure must stop
//! only one replica of an app, not all replicas.

use std::{collections::BTreeSet, time::Duration};

use serde_json::Value;
use trilby_e2e::{Apps, modes::describe_namespace, pod};
use trilby_test_process::until;

use crate::cluster::{
    load::{self, DAPR},
    rolling_restart::scale,
    stage::{wait_for_terminations, with_own_control_plane},
};

const COMPONENT: &str = include_str!("../../../manifests/unreachable.yaml");
/// Calls per second.
const RATE: u32 = 20;
/// How long the test keeps making calls, in seconds. Sidecars list their Components again after one
/// minute, and the calls must continue past that point.
const SECONDS: u64 = 75;

#[test]
#[ignore = "needs the local cluster"]
fn unloadable_component_crashes_only_one_sidecar() {
    with_own_control_plane(&["dapr_operator.canary.enabled=true"], |_, apps| {
        scale(apps, 3);
        wait_for_terminations(apps.kube);
        apps.kube.apply(COMPONENT).unwrap();
        wait_for_ready_sidecars(apps, 2);
        wait_for_event(apps, "ChangeHeld");
        wait_for_event(apps, "SidecarCrashing");
        wait_for_dns(apps);
        let url = [format!("{DAPR}/invoke/back/method/hello")];
        let outcome = load::call(apps, "front", &url, RATE, SECONDS);
        assert_eq!(
            outcome["failed"],
            0,
            "{outcome}\n{}",
            describe_namespace(apps)
        );
        assert_eq!(ready(apps).len(), 2);
        let args = ["delete", "component", "unreachable"];
        apps.kube.run(&args).unwrap();
        wait_for_ready_sidecars(apps, 3);
    });
}

/// Waits until exactly `expected` sidecars are ready. The timeout is long because the restart
/// backoff of a crashing container grows to minutes.
fn wait_for_ready_sidecars(apps: &Apps<'_>, expected: usize) {
    let has_expected_count = || Ok((ready(apps).len() == expected).then_some(()));
    until(
        &format!("{expected} sidecars are ready"),
        Duration::from_mins(6),
        has_expected_count,
    )
    .unwrap();
}

fn wait_for_event(apps: &Apps<'_>, reason: &str) {
    let selector = format!("involvedObject.kind=Component,reason={reason}");
    until(
        &format!("the Component has the Event {reason}"),
        Duration::from_mins(2),
        || Ok(apps.kube.events(&selector)?.pop()),
    )
    .unwrap();
}

/// Waits until `front` resolves `back` only to the ready sidecars. DNS follows the status of a pod
/// with a delay, and daprd retries a refused call only at the same address.
fn wait_for_dns(apps: &Apps<'_>) {
    let front = pod(apps.kube, "front").unwrap();
    until(
        "DNS returns only the ready sidecars",
        Duration::from_mins(2),
        || {
            let response = apps.kube.call(&front, "resolve/back-dapr", None)?;
            let resolved: BTreeSet<String> = serde_json::from_str(&response)?;
            Ok((resolved == ready(apps)).then_some(()))
        },
    )
    .unwrap();
}

/// Returns the addresses of the ready sidecars of `back`.
fn ready(apps: &Apps<'_>) -> BTreeSet<String> {
    let pods = apps.kube.pods("app=back").unwrap();
    pods.iter()
        .filter(|pod| has_ready_sidecar(pod))
        .filter_map(|pod| pod["status"]["podIP"].as_str())
        .map(str::to_owned)
        .collect()
}

fn has_ready_sidecar(pod: &Value) -> bool {
    let containers = pod["status"]["containerStatuses"].as_array();
    let mut containers = containers.into_iter().flatten();
    containers.any(|container| container["name"] == "daprd" && container["ready"] == true)
}
