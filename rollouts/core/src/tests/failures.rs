//! Tests broken images, broken workloads and interruptions.

use rstest::rstest;
use serde_json::json;
use trilby_crds::sidecar_rollout::{Phase, Step};
use trilby_model::rollout::{REVISION, revision};

use super::simulation::{NEW, OLD, Simulation};

#[rstest]
#[case("daprd:crash", "SidecarCrashing", "Error", 20)]
#[case("daprd:missing", "SidecarCannotStart", "ErrImagePull", 80)]
#[case("daprd:lossy", "SidecarDegraded", "Component store", 50)]
#[case("daprd:errors", "ErrorRateIncreased", "30% of 200 calls", 80)]
#[case("daprd:hangs", "PodNotReady", "did not become ready", 320)]
#[case("daprd:mute", "SidecarUnresponsive", "metadata", 380)]
fn broken_image_reaches_one_workload_which_returns(
    #[case] image: &str,
    #[case] reason: &str,
    #[case] detail: &str,
    #[case] max_seconds: i64,
) {
    let mut simulation = Simulation::new(&["a", "b", "c"]);
    let start = simulation.now;
    simulation.upgrade(image);
    simulation.run_until(Phase::Halted);
    let seconds = simulation.now.duration_since(start).as_secs();
    assert!(seconds <= max_seconds, "{seconds} simulated seconds");
    simulation.run_for(30);
    let failure = simulation.status().failure.unwrap();
    assert!(
        failure.reason == reason && failure.message.contains(detail),
        "{failure:?}"
    );
    assert!(!failure.message.contains("panic"), "{failure:?}");
    assert_eq!(
        (simulation.tags(), simulation.patches()),
        (vec!["old"; 3], vec![2, 0, 0])
    );
    assert_eq!(simulation.images.default_image(), Some(OLD));
}

#[rstest]
fn clients_of_api_keys_cannot_halt_a_rollout(#[values("daprd:errors", "daprd:mute")] image: &str) {
    let mut simulation = Simulation::new(&["a"]);
    simulation.edit(
        "a",
        &json!({"metadata": {"labels": {"trilby.dev/has-api-keys": "true"}}}),
    );
    simulation.upgrade(image);
    simulation.run_for(30);
    assert_eq!(simulation.status().failure, None);
    assert_eq!(simulation.patches(), [1]);
}

#[test]
fn halted_rollout_tries_one_canary_for_each_attempt_and_ends_with_a_helm_rollback() {
    let mut simulation = Simulation::new(&["a", "b"]);
    simulation.upgrade("daprd:crash");
    simulation.run_until(Phase::Halted);
    simulation.rollout.spec.attempt += 1;
    simulation.run_for(10);
    assert_eq!(simulation.patches(), [4, 0]);
    simulation.upgrade(OLD);
    simulation.run_until(Phase::Complete);
    assert_eq!(simulation.patches(), [4, 0]);
}

#[test]
fn unready_pod_of_a_stateful_set_is_deleted_for_the_rollback() {
    let mut simulation = Simulation::new(&["stateful"]);
    simulation.upgrade("daprd:crash");
    simulation.run_while(|simulation| simulation.steps() != [Step::RollingBack]);
    // The simulation has already removed the new pods, which a StatefulSet would not do.
    let app = simulation.apps.get_mut("stateful").unwrap();
    let annotation = &simulation.rollout.status.as_ref().unwrap().restarts[0].annotation;
    let mut stuck = app.pods[0].clone();
    stuck["metadata"]["name"] = "stuck".into();
    stuck["metadata"]["annotations"][REVISION] = annotation.as_str().into();
    stuck["status"]["conditions"][0]["status"] = "False".into();
    simulation.others.push((crate::Source::Pods, stuck));
    simulation.round();
    assert_eq!(simulation.deleted_pods, ["stuck"]);
}

#[rstest]
#[case::new_pods_cannot_run("fragile", "WorkloadFailed", 2)]
#[case::quota_refuses_new_pods("quota", "WorkloadFailed", 2)]
#[case::policy_rejects_the_patch("locked", "RestartRejected", 0)]
#[case::webhook_is_down("failing", "RestartRejected", 0)]
fn workload_that_fails_for_its_own_reasons_is_skipped(
    #[case] name: &str,
    #[case] reason: &str,
    #[case] patches: usize,
) {
    let mut simulation = Simulation::new(&[name, "z"]);
    simulation.upgrade(NEW);
    simulation.run_until(Phase::Complete);
    simulation.run_for(30);
    assert_eq!(
        (simulation.tags(), simulation.patches()),
        (vec!["old", "new"], vec![patches, 1])
    );
    assert_eq!(simulation.held(), [reason]);
}

#[test]
fn image_does_not_become_the_default_without_a_canary() {
    let mut simulation = Simulation::new(&["locked"]);
    simulation.upgrade(NEW);
    simulation.run_for(10);
    assert_eq!(
        (simulation.status().phase, simulation.images.default_image()),
        (Phase::Waiting, Some(OLD))
    );
}

#[rstest]
#[case::during_the_restart(0)]
#[case::after_the_restart(1)]
fn reverted_annotation_is_not_written_again(#[case] verified: i32) {
    let mut simulation = Simulation::new(&["a", "b"]);
    simulation.upgrade(NEW);
    simulation.run_while(|simulation| {
        simulation.status().verified != verified || simulation.steps() != [Step::Updating]
    });
    simulation.edit(
        "a",
        &json!({"spec": {"template": {"metadata": {"annotations": {REVISION: null}}}}}),
    );
    simulation.run_until(Phase::Complete);
    simulation.restart_controller();
    simulation.run_for(30);
    assert_eq!(
        (simulation.patches(), simulation.held()),
        (vec![1, 1], vec!["AnnotationReverted".to_owned()])
    );
}

/// Stops the controller in each round in turn, before or after it has run the round's actions.
#[rstest]
#[case(NEW, Phase::Complete, &["new", "new"], &[1, 1])]
#[case("daprd:lossy", Phase::Halted, &["old", "old"], &[2, 0])]
fn controller_resumes_after_any_round(
    #[case] image: &str,
    #[case] phase: Phase,
    #[case] tags: &[&str],
    #[case] patches: &[usize],
    #[values(true, false)] drops_actions: bool,
) {
    for round in 0..45 {
        let mut simulation = Simulation::new(&["a", "b"]);
        simulation.upgrade(image);
        (0..round).for_each(|_| simulation.round());
        simulation.drops_actions = drops_actions;
        simulation.round();
        simulation.drops_actions = false;
        simulation.restart_controller();
        simulation.run_until(phase);
        assert_eq!(
            (&*simulation.tags(), &*simulation.patches()),
            (tags, patches),
            "round {round}"
        );
    }
}

#[test]
fn workload_that_selects_the_new_image_in_advance_restarts() {
    let mut simulation = Simulation::new(&["a", "b"]);
    let value = format!(
        "{}.{}",
        revision(NEW),
        simulation.cluster().anchors().unwrap()
    );
    simulation.edit(
        "b",
        &json!({"spec": {"template": {"metadata": {"annotations": {REVISION: value}}}}}),
    );
    simulation.run_for(1);
    simulation.upgrade(NEW);
    simulation.run_until(Phase::Complete);
    assert_eq!(simulation.tags(), ["new"; 2]);
}

#[test]
fn huge_annotation_does_not_reach_the_status() {
    let mut simulation = Simulation::new(&["a"]);
    let value = "x".repeat(200_000);
    simulation.edit(
        "a",
        &json!({"spec": {"template": {"metadata": {"annotations": {REVISION: value}}}}}),
    );
    simulation.run_for(1);
    simulation.upgrade(NEW);
    simulation.run_while(|simulation| {
        assert!(json!(simulation.status()).to_string().len() < 5000);
        simulation.status().phase != Phase::Complete
    });
}

#[test]
fn failed_image_does_not_become_the_default_if_the_images_are_lost() {
    let mut simulation = Simulation::new(&["a"]);
    simulation.upgrade("daprd:crash");
    simulation.run_until(Phase::Halted);
    simulation.images.0.clear();
    simulation.run_for(1);
    assert_eq!(simulation.images.default_image(), Some(OLD));
}
