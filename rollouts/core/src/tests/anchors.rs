//! Tests restarts for trust anchors that expire soon.

use rstest::rstest;
use serde_json::json;
use trilby_crds::sidecar_rollout::{Phase, WorkloadRef};
use trilby_diagnostics::Reason;

use super::{
    app::BAD_ANCHORS,
    simulation::{NEW, OLD, Simulation},
};
use crate::outcome::note;

const NEXT_ANCHORS: &str = "roots and a newer root";

#[rstest]
#[case::rollouts(Some(OLD))]
#[case::halted_rollout(Some("daprd:crash"))]
#[case::only_trust_anchors(None)]
fn expiring_trust_anchors_cause_one_restart_if_that_helps(#[case] image: Option<&str>) {
    let mut simulation = Simulation::new(&["a", "b"]);
    simulation.settings.image = image.map(str::to_owned);
    simulation.restart_controller();
    simulation.expire_anchors();
    simulation.run_for(5);
    let patches = simulation.apps["b"].patches;
    assert_eq!(patches, 0, "new pods would get the same roots");
    simulation.anchors = NEXT_ANCHORS;
    simulation.run_for(10);
    assert_eq!(simulation.apps["b"].patches, 1);
    assert_eq!(simulation.tags(), ["old", "old"]);
    let reasons = &simulation.reasons;
    assert!(reasons.contains(&Reason::RestartedForTrustAnchors));
}

#[test]
fn pause_stops_the_restarts_and_warns_of_the_expiry() {
    let mut simulation = Simulation::new(&["a", "b"]);
    simulation.rollout.spec.paused = true;
    simulation.run_for(1);
    simulation.reasons.clear();
    simulation.expire_anchors();
    simulation.anchors = NEXT_ANCHORS;
    simulation.run_for(10);
    let status = simulation.status();
    assert_eq!(simulation.patches(), [0, 0]);
    assert_eq!(status.workloads.expiring, 2);
    assert!(status.message.contains("will expire"), "{status:?}");
    assert_eq!(simulation.reasons, [Reason::TrustAnchorsExpiring]);
    simulation.rollout.spec.paused = false;
    simulation.run_until(Phase::Complete);
    assert_eq!(simulation.patches(), [1, 1]);
    assert_eq!(simulation.status().workloads.expiring, 0);
}

#[rstest]
#[case::one_namespace(&["a", "b", "c", "d", "e"], 3)]
#[case::several_namespaces(&["a.x", "a.y", "b.x", "c.x", "d.x"], 2)]
fn stalled_restarts_halt_even_after_a_successful_rollout(
    #[case] names: &[&str],
    #[case] stalled: usize,
) {
    let mut simulation = Simulation::new(names);
    simulation.upgrade(NEW);
    simulation.run_until(Phase::Complete);
    simulation.expire_anchors();
    simulation.anchors = BAD_ANCHORS;
    simulation.run_for(40);
    let status = simulation.status();
    assert_eq!(status.phase, Phase::Halted);
    assert_eq!(status.failure.unwrap().reason, "RestartStalled");
    let patches: usize = simulation.patches().iter().sum();
    assert_eq!(patches, names.len() + stalled);
    assert!(status.workloads.expiring > 0);
}

#[test]
fn workload_that_failed_with_the_image_gets_new_roots_with_its_old_image() {
    let mut simulation = Simulation::new(&["a", "broken"]);
    simulation.upgrade(NEW);
    simulation.run_until(Phase::Complete);
    simulation.expire_anchors();
    simulation.anchors = NEXT_ANCHORS;
    simulation.run_for(10);
    assert_eq!(simulation.patches(), [2, 3]);
    assert_eq!(simulation.tags(), ["new", "old"]);
}

#[test]
fn new_anchors_lift_the_exclusion_of_a_namespace() {
    let mut simulation = Simulation::new(&["a.x", "b.x"]);
    let namespace = WorkloadRef {
        namespace: "a".into(),
        name: "a".into(),
        kind: "Namespace".into(),
    };
    let exclusion = note(&namespace, Reason::RestartStalled, "an earlier rotation");
    simulation.rollout.status.as_mut().unwrap().excluded = vec![exclusion];
    simulation.run_for(1);
    assert_eq!(simulation.status().excluded.len(), 1);
    simulation.expire_anchors();
    simulation.anchors = NEXT_ANCHORS;
    simulation.run_for(10);
    assert_eq!(simulation.patches(), [1, 1]);
}

#[test]
fn excluded_workload_is_retried_once_and_then_reported_as_expiring() {
    let mut simulation = Simulation::new(&["a", "never", "quota"]);
    let annotations = json!({"trilby.dev/restart-window": "never"});
    let opt_out = json!({"spec": {"template": {"metadata": {"annotations": annotations}}}});
    simulation.edit("never", &opt_out);
    simulation.upgrade(NEW);
    simulation.run_until(Phase::Complete);
    assert_eq!(simulation.patches(), [1, 0, 2]);
    simulation.expire_anchors();
    simulation.anchors = NEXT_ANCHORS;
    simulation.run_for(30);
    let status = simulation.status();
    assert_eq!(status.phase, Phase::Complete);
    assert_eq!(status.workloads.expiring, 1);
    assert_eq!(simulation.patches(), [2, 0, 4]);
}
