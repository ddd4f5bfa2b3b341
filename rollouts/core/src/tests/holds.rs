//! Tests the workloads that must not restart.

use rstest::rstest;
use serde_json::{Value, json};
use trilby_crds::sidecar_rollout::{Phase, Step};

use super::simulation::{NEW, OLD, Simulation};
use crate::Source;

fn annotated(key: &str, value: &str) -> Value {
    json!({"spec": {"template": {"metadata": {"annotations": {key: value}}}}})
}

fn strategy(strategy: &Value) -> Value {
    json!({"spec": {"strategy": strategy}})
}

#[rstest]
#[case("OptedOut", annotated("trilby.dev/restart-window", "never"))]
#[case("InvalidWindow", annotated("trilby.dev/restart-window", "at night"))]
#[case("RecreateStrategy", strategy(&json!({"type": "Recreate"})))]
#[case("OnDeleteStrategy", strategy(&json!({"type": "OnDelete"})))]
#[case("UpdatePartitioned", strategy(&json!({"rollingUpdate": {"partition": 1}})))]
#[case("RestartCausesDowntime", strategy(&json!({"rollingUpdate": {"maxUnavailable": "100%"}})))]
#[case("WorkloadPaused", json!({"spec": {"paused": true}}))]
#[case("WorkloadRolling", json!({"metadata": {"generation": 9}}))]
fn rollout_completes_without_the_workload_and_lists_it(#[case] reason: &str, #[case] patch: Value) {
    let mut simulation = Simulation::new(&["a", "b"]);
    simulation.edit("a", &patch);
    simulation.upgrade(NEW);
    simulation.run_until(Phase::Complete);
    assert_eq!(
        (simulation.patches(), simulation.held()),
        (vec![0, 1], vec![reason.to_owned()])
    );
}

#[rstest]
#[case("BarePod", json!({"metadata": {"ownerReferences": null}}))]
#[case("JobNotRestarted", json!({"metadata": {"ownerReferences": [{"kind": "Job", "name": "j", "controller": true}]}}))]
#[case("UnsupportedKind", json!({"metadata": {"ownerReferences": [{"kind": "CloneSet", "name": "c", "controller": true}]}}))]
fn pods_without_a_supported_workload_are_listed(#[case] reason: &str, #[case] patch: Value) {
    let mut simulation = Simulation::new(&["a"]);
    let mut pod = simulation.apps["a"].pods[0].clone();
    json_patch::merge(&mut pod, &patch);
    pod["metadata"]["name"] = "other".into();
    simulation.others.push((Source::Pods, pod));
    simulation.upgrade(NEW);
    simulation.run_until(Phase::Complete);
    assert_eq!(simulation.held(), [reason]);
}

#[test]
fn pinned_and_foreign_namespaces_are_not_restarted() {
    for (metadata, held, phase) in [
        (
            json!({"annotations": {"dapr.io/sidecar-image": OLD}}),
            vec!["ImagePinned"],
            Phase::Waiting,
        ),
        (
            json!({"labels": {"trilby.dev/revision": "canary"}}),
            vec![],
            Phase::Complete,
        ),
    ] {
        let mut simulation = Simulation::new(&["a"]);
        json_patch::merge(&mut simulation.namespace["metadata"], &metadata);
        simulation.upgrade(NEW);
        simulation.run_until(phase);
        assert_eq!(simulation.patches(), [0]);
        assert_eq!(simulation.held(), held);
    }
}

#[test]
fn unready_workload_restarts_when_it_has_recovered() {
    let mut simulation = Simulation::new(&["a", "b"]);
    let set_ready = |simulation: &mut Simulation, status: &str| {
        simulation.apps.get_mut("a").unwrap().pods[0]["status"]["conditions"][0]["status"] =
            status.into();
    };
    set_ready(&mut simulation, "False");
    simulation.upgrade(NEW);
    simulation.run_until(Phase::Complete);
    assert_eq!(simulation.held(), ["WorkloadNotReady"]);
    set_ready(&mut simulation, "True");
    simulation.run_for(5);
    assert_eq!(simulation.tags(), ["new"; 2]);
}

#[test]
fn restart_begins_only_in_the_window() {
    let window = "14:00-14:01 Europe/Berlin";
    let mut simulation = Simulation::new(&["a", "b"]);
    simulation.namespace["metadata"]["annotations"] = json!({"trilby.dev/restart-window": window});
    simulation.upgrade(NEW);
    simulation.run_for(59);
    assert_eq!(
        (simulation.patches(), simulation.held()),
        (vec![0, 0], vec!["OutsideWindow".to_owned(); 2])
    );
    // The window closes before the canary has passed.
    simulation.run_for(20);
    assert_eq!(
        (simulation.status().phase, simulation.patches()),
        (Phase::Waiting, vec![1, 0])
    );
    assert_eq!(simulation.images.default_image(), Some(OLD));
}

/// Returns a budget for four pods that requires `required` of them, and of which `ready` are ready.
pub(super) fn budget(required: u8, ready: u8) -> Vec<(Source, Value)> {
    let status = json!({"expectedPods": 4, "desiredHealthy": required, "disruptionsAllowed": ready - required});
    let object = json!({"metadata": {"name": "team", "namespace": "shop"},
        "spec": {"selector": {"matchLabels": {"team": "a"}}}, "status": status});
    vec![(Source::Budgets, object)]
}

#[rstest]
#[case::never_allows_a_disruption(budget(4, 4), "DisruptionBudgetTooStrict")]
#[case::has_an_unready_pod(budget(3, 3), "DisruptionBudgetExhausted")]
fn rollout_completes_without_the_workloads_of_a_budget(
    #[case] budget: Vec<(Source, Value)>,
    #[case] reason: &str,
) {
    let mut simulation = Simulation::new(&["a", "stateful"]);
    simulation.others = budget;
    simulation.upgrade(NEW);
    simulation.run_until(Phase::Complete);
    // The Deployment adds a pod before it removes one, so it causes no disruption.
    assert_eq!(simulation.patches(), [1, 0]);
    assert_eq!(simulation.held(), [reason]);
}

#[test]
fn restarts_stay_within_a_disruption_budget() {
    let mut simulation = Simulation::new(&["a", "stateful-1", "stateful-2"]);
    simulation.others = budget(3, 4);
    simulation.upgrade(NEW);
    simulation.run_while(|simulation| {
        assert!(
            simulation
                .steps()
                .iter()
                .filter(|step| **step == Step::Updating)
                .count()
                <= 1
        );
        simulation.status().phase != Phase::Complete
    });
    assert_eq!(simulation.tags(), ["new"; 3]);
}

#[test]
fn shared_instance_follows_the_window_of_its_app() {
    let mut simulation = Simulation::new(&["x", "x-shared"]);
    simulation.edit("x", &annotated("dapr.io/app-id", "x"));
    simulation.edit("x", &annotated("trilby.dev/restart-window", "never"));
    simulation.upgrade(NEW);
    simulation.run_until(Phase::Waiting);
    assert_eq!(simulation.held(), ["OptedOut"; 2]);
}

#[test]
fn image_does_not_become_the_default_until_a_workload_can_be_the_canary() {
    let mut simulation = Simulation::new(&["stateful"]);
    simulation.others = budget(4, 4);
    simulation.upgrade(NEW);
    simulation.run_for(10);
    let status = simulation.status();
    assert_eq!(status.phase, Phase::Waiting);
    assert!(status.message.starts_with("no workload can be the canary"));
    assert_eq!(simulation.images.default_image(), Some(OLD));
    simulation.others = budget(3, 4);
    simulation.run_until(Phase::Complete);
    assert_eq!(simulation.tags(), ["new"]);
}
