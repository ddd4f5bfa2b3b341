//! A Component that sidecars can't load costs one replica of an app, not the app.

use std::time::Duration;

use serde_json::Value;
use trilby_cluster::until;
use trilby_e2e::Apps;

use crate::{
    load::{self, DAPR},
    rolling_restart::scale,
    stage::{settled, stage},
};

const COMPONENT: &str = include_str!("../../manifests/unreachable.yaml");
/// Calls per second, and for how long: sidecars list their Components each minute.
const RATE: u32 = 20;
const SECONDS: u64 = 75;

#[test]
fn a_component_that_can_not_be_loaded_ends_one_sidecar() {
    stage(|_, apps| {
        scale(apps, 3);
        settled(apps);
        apps.kube.apply(COMPONENT).unwrap();
        comes_to(apps, 2);
        comes_to_be_reported(apps);
        let url = [format!("{DAPR}/invoke/back/method/hello")];
        let outcome = load::call(apps, "front", &url, RATE, SECONDS);
        assert_eq!(outcome["failed"], 0, "{outcome}");
        assert_eq!(ready(apps), 2);
        let words = ["delete", "component", "unreachable"];
        apps.kube.run(&words).unwrap();
        comes_to(apps, 3);
    });
}

/// A container that failed some times is started again after minutes only.
fn comes_to(apps: &Apps<'_>, expected: usize) {
    let reached = || Ok((ready(apps) == expected).then_some(()));
    until(
        &format!("{expected} sidecars are ready"),
        Duration::from_mins(6),
        reached,
    )
    .unwrap();
}

fn comes_to_be_reported(apps: &Apps<'_>) {
    let (kind, reason) = (
        "--field-selector=involvedObject.kind=Component",
        "SidecarCrashing",
    );
    until("an Event tells of it", Duration::from_mins(2), || {
        let events = apps.kube.run(&["get", "events", kind])?;
        Ok(events.contains(reason).then_some(()))
    })
    .unwrap();
}

/// How many sidecars of back serve.
fn ready(apps: &Apps<'_>) -> usize {
    let pods = apps.kube.pods("app=back").unwrap();
    pods.iter().filter(|pod| has_ready_sidecar(pod)).count()
}

fn has_ready_sidecar(pod: &Value) -> bool {
    let containers = pod["status"]["containerStatuses"].as_array();
    let mut containers = containers.into_iter().flatten();
    containers.any(|it| it["name"] == "daprd" && it["ready"] == true)
}
