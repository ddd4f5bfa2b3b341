//! Tests whole rollouts in a simulated cluster.

mod anchors;
mod app;
mod failures;
mod holds;
mod large_cluster;
mod rescues;
mod simulation;
mod steps;
mod surroundings;
mod tenants;

use serde_json::json;
use trilby_crds::sidecar_rollout::{Phase, Step};
use trilby_model::rollout::Images;

use crate::{Feedback, Plan, Source};
use simulation::{NEW, OLD, Simulation};

#[test]
fn instances_go_first_and_more_workloads_restart_after_the_canary() {
    let mut simulation = Simulation::new(&["a", "b", "c", "d", "e", "f", "g", "h", "z-shared"]);
    simulation.settings.image = Some(NEW.into());
    let plan = Plan::new(
        &simulation.cluster(),
        &simulation.settings,
        "",
        simulation.now,
    );
    let mut groups: Vec<String> = Vec::new();
    simulation.upgrade(NEW);
    simulation.run_while(|simulation| {
        let status = simulation.status();
        let restarts = status.restarts.iter();
        groups.push(restarts.map(|restart| &*restart.workload.name).collect());
        assert!(status.workloads.remaining == 0 || simulation.images.default_image() == Some(OLD));
        status.phase != Phase::Complete
    });
    groups.dedup();
    assert_eq!(groups, ["z-shared", "ab", "cdef", "gh", ""]);
    assert_eq!(plan.canary.unwrap().name, "z-shared");
    assert_eq!(plan.following.len(), 8);
    assert_eq!(
        (simulation.tags(), simulation.patches()),
        (vec!["new"; 9], vec![1; 9])
    );
    assert_eq!(simulation.images, Images::only(NEW));
}

/// kstatus reports `Failed` if `Stalled` is true, and `InProgress` if `Ready` is false.
#[test]
fn only_a_halt_makes_the_rollout_unhealthy() {
    let true_conditions = |simulation: &Simulation| {
        let status = simulation.status();
        assert_eq!(status.observed_generation, Some(7));
        let conditions = status.conditions.into_iter();
        let true_ones = conditions.filter(|condition| condition.status == "True");
        true_ones
            .map(|condition| condition.type_)
            .collect::<Vec<_>>()
    };
    let mut simulation = Simulation::new(&["a"]);
    simulation.rollout.metadata.generation = Some(7);
    simulation.round();
    assert_eq!(true_conditions(&simulation), ["Ready", "Complete"]);
    simulation.rollout.spec.paused = true;
    simulation.upgrade("daprd:crash");
    assert_eq!(true_conditions(&simulation), ["Ready"]);
    simulation.rollout.spec.paused = false;
    simulation.round();
    assert_eq!(true_conditions(&simulation), ["Ready"]);
    simulation.run_until(Phase::Halted);
    assert_eq!(true_conditions(&simulation), ["Stalled"]);
}

#[test]
fn completed_rollout_needs_no_further_round() {
    let mut simulation = Simulation::new(&["a"]);
    let cluster = simulation.cluster();
    let later = simulation.now + jiff::SignedDuration::from_hours(9);
    let decision =
        simulation
            .planner
            .decide(&cluster, &simulation.rollout, &Feedback::default(), later);
    assert_eq!(decision.status, simulation.status());
    assert_eq!((decision.actions, decision.next_round), (Vec::new(), None));
}

#[test]
fn one_actor_host_of_a_namespace_is_replaced_at_a_time() {
    let names = ["a", "a2", "a3", "actors-1", "actors-2", "b", "firewalled"];
    let mut simulation = Simulation::new(&names);
    simulation.upgrade(NEW);
    simulation.run_while(|simulation| {
        let restarts = simulation.status().restarts;
        let replacing = restarts
            .iter()
            .filter(|restart| matches!(restart.step, Step::Starting | Step::Updating));
        assert!(
            replacing
                .filter(|restart| restart.workload.name.len() > 2)
                .count()
                <= 1,
            "{restarts:?}"
        );
        simulation.status().phase != Phase::Complete
    });
    assert_eq!(simulation.tags(), ["new"; 7]);
}

#[test]
fn no_restart_begins_while_the_control_plane_is_being_upgraded() {
    let mut simulation = Simulation::new(&["a"]);
    let template = json!({"metadata": {"annotations": {"dapr.io/control-plane": "sentry"}}});
    let sentry = json!({"metadata": {"name": "dapr-sentry", "namespace": "dapr-system", "uid": "s"},
        "spec": {"replicas": 1, "template": template}});
    simulation.others.push((Source::Deployments, sentry));
    simulation.upgrade(NEW);
    simulation.run_for(5);
    assert!(simulation.status().message.contains("dapr-sentry"));
    assert_eq!(simulation.patches(), [0]);
    let conditions = json!([{"type": "Progressing", "lastUpdateTime": simulation.now.to_string()}]);
    simulation.others[0].1["status"] = json!({"replicas": 1, "updatedReplicas": 1, "availableReplicas": 1, "conditions": conditions});
    simulation.round();
    assert!(simulation.status().message.contains("old pods"));
    simulation.run_until(Phase::Complete);
}

#[test]
fn pause_lets_restarts_finish_and_abort_returns_updated_workloads() {
    let mut simulation = Simulation::new(&["a", "b"]);
    simulation.upgrade(NEW);
    simulation.run_while(|simulation| simulation.steps() != [Step::Updating]);
    simulation.rollout.spec.paused = true;
    simulation.run_for(10);
    assert_eq!(
        (simulation.status().phase, simulation.tags()),
        (Phase::Paused, vec!["new", "old"])
    );
    simulation.rollout.spec.aborted_image = Some(NEW.into());
    simulation.run_for(10);
    assert_eq!(simulation.status().phase, Phase::Paused);
    assert_eq!(simulation.patches(), [1, 0]);
    simulation.rollout.spec.paused = false;
    simulation.run_for(10);
    assert_eq!(
        (simulation.status().phase, simulation.tags()),
        (Phase::Aborted, vec!["old", "old"])
    );
    assert_eq!(simulation.patches(), [2, 0]);
    simulation.upgrade("daprd:newer");
    simulation.run_until(Phase::Complete);
    assert_eq!(simulation.tags(), ["newer"; 2]);
}

#[test]
fn second_upgrade_starts_with_a_canary_and_keeps_the_images_in_use() {
    let mut simulation = Simulation::new(&["a", "b", "c", "d"]);
    simulation.upgrade(NEW);
    simulation.run_while(|simulation| simulation.steps() != [Step::Updating; 2]);
    simulation.upgrade("daprd:crash");
    simulation.run_until(Phase::Halted);
    assert_eq!(simulation.tags(), ["new", "new", "new", "old"]);
    assert_eq!(simulation.patches(), [3, 1, 1, 0]);
    assert_eq!(simulation.image_of("a"), NEW);
}

#[test]
fn previous_image_holds_workloads_if_rollouts_are_enabled_with_an_upgrade() {
    let mut simulation = Simulation::new(&["a", "b"]);
    simulation.images = Images::default();
    simulation.rollout.status = None;
    simulation.settings.previous_image = Some(OLD.into());
    simulation.upgrade("daprd:crash");
    simulation.run_until(Phase::Halted);
    assert_eq!(simulation.images.default_image(), Some(OLD));
}

#[test]
fn status_from_before_rollouts_were_disabled_does_not_skip_the_canary() {
    let mut earlier = Simulation::new(&["a", "b"]);
    earlier.upgrade(NEW);
    earlier.run_until(Phase::Complete);
    let mut simulation = Simulation::new(&["a", "b"]);
    simulation.images = Images::default();
    simulation.rollout = earlier.rollout;
    simulation.settings.previous_image = Some(OLD.into());
    simulation.upgrade(NEW);
    simulation.run_while(|simulation| simulation.steps().is_empty());
    assert_eq!(simulation.steps(), [Step::Pending]);
    assert_eq!(simulation.images.default_image(), Some(OLD));
}
