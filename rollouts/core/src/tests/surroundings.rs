//! Tests rollouts together with webhooks, GitOps tools, backups, quotas and autoscalers.

use serde_json::json;
use trilby_crds::sidecar_rollout::{Phase, SidecarRollout, Step};
use trilby_model::rollout::{Images, REVISION};

use super::simulation::{NEW, OLD, Simulation};
use crate::Rejection;

#[test]
fn rewritten_image_causes_no_restart_even_if_the_object_is_replaced() {
    let mut simulation = Simulation::new(&["mirrored"]);
    simulation.run_for(5);
    assert_eq!(simulation.patches(), [0]);
    simulation.upgrade(NEW);
    simulation.run_until(Phase::Complete);
    let from_git = json!({"spec": {"template": {"metadata": {"annotations": {REVISION: null}}}}});
    simulation.edit("mirrored", &from_git);
    simulation.run_for(10);
    assert_eq!(simulation.patches(), [1]);
    assert_eq!(simulation.tags(), ["mirror.example/daprd:new@sha256:0"]);
    assert_eq!(simulation.held(), [""; 0]);
}

/// Restores the control plane without the status, and the apps five minutes later.
fn restore(simulation: &mut Simulation) {
    simulation.apps = simulation.lose_status_and_apps();
    for app in simulation.apps.values_mut() {
        app.pods.clear();
    }
    simulation.run_for(10);
}

#[test]
fn restore_does_not_make_a_failed_image_the_default() {
    let mut simulation = Simulation::new(&["a", "b"]);
    simulation.upgrade("daprd:crash");
    simulation.run_until(Phase::Halted);
    restore(&mut simulation);
    let failure = simulation.status().failure.unwrap();
    assert_eq!(failure.reason, "RolloutStatusLost");
    assert_eq!(simulation.tags(), ["old"; 2]);
    assert_eq!(simulation.patches(), [2, 0]);
}

#[test]
fn deleted_rollout_halts_until_it_is_resumed() {
    let mut simulation = Simulation::new(&["a", "b"]);
    simulation.upgrade(NEW);
    simulation.run_while(|simulation| simulation.steps() != [Step::Verifying]);
    simulation.rollout = SidecarRollout::default();
    simulation.run_for(10);
    assert_eq!(simulation.status().phase, Phase::Halted);
    assert_eq!(simulation.tags(), ["new", "old"]);
    simulation.rollout.spec.attempt += 1;
    simulation.run_until(Phase::Complete);
    assert_eq!(simulation.tags(), ["new"; 2]);
}

#[test]
fn restore_after_a_rollout_gives_each_app_the_image_that_works_for_it() {
    let mut simulation = Simulation::new(&["a", "broken"]);
    simulation.upgrade(NEW);
    simulation.run_until(Phase::Complete);
    restore(&mut simulation);
    assert_eq!(simulation.status().phase, Phase::Complete);
    assert_eq!(simulation.tags(), ["new", "old"]);
    assert_eq!(simulation.apps["a"].patches, 1);
}

#[test]
fn quota_that_refuses_new_pods_is_named() {
    let mut simulation = Simulation::new(&["a", "quota"]);
    simulation.upgrade(NEW);
    simulation.run_until(Phase::Complete);
    let message = &simulation.status().held[0].message;
    assert!(message.contains("exceeded quota"), "{message}");
}

#[test]
fn canary_that_is_scaled_to_zero_neither_fails_nor_wakes_with_an_untested_image() {
    let mut simulation = Simulation::new(&["a", "b"]);
    simulation.upgrade(NEW);
    simulation.run_while(|simulation| simulation.steps() != [Step::Verifying]);
    simulation.edit("a", &json!({"spec": {"replicas": 0}}));
    simulation.run_for(1);
    assert!(simulation.apps["a"].annotation().is_null());
    simulation.run_until(Phase::Complete);
    assert_eq!(simulation.status().excluded, []);
}

#[test]
fn failed_app_keeps_its_image_while_it_is_scaled_to_zero() {
    let mut simulation = Simulation::new(&["a", "broken"]);
    simulation.upgrade(NEW);
    simulation.run_until(Phase::Complete);
    for replicas in [0, 2] {
        simulation.edit("broken", &json!({"spec": {"replicas": replicas}}));
        simulation.run_for(5);
    }
    assert_eq!(simulation.image_of("broken"), OLD);
    assert_eq!(simulation.patches(), [1, 2]);
}

#[test]
fn failed_write_of_the_images_is_reported_even_during_a_pause() {
    let mut simulation = Simulation::new(&["a"]);
    simulation.rollout.spec.paused = true;
    simulation.upgrade(NEW);
    simulation.images = Images::default();
    simulation.feedback.images_error = Some(Rejection::new("denied by policy"));
    simulation.round();
    let message = simulation.status().message;
    assert!(
        message.contains("dapr-sidecar-images: denied by policy"),
        "{message}"
    );
    assert!(message.contains("previousImage to daprd:old"), "{message}");
    simulation.round();
    assert!(!simulation.status().message.contains("failed"));
}
