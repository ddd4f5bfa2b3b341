//! Tests whole rollouts in a simulated cluster.

mod failures;
mod holds;
mod simulation;
mod steps;

use serde_json::json;
use trilby_crds::sidecar_rollout::{Phase, Step};
use trilby_diagnostics::Reason;
use trilby_model::rollout::Images;

use crate::{Feedback, Plan, Source};
use simulation::{NEW, OLD, Simulation};

#[test]
fn instances_go_first_and_waves_grow_after_the_canary() {
    let mut simulation = Simulation::new(&["a", "b", "c", "d", "e", "f", "g", "h", "z-shared"]);
    simulation.settings.image = Some(NEW.into());
    let plan = Plan::new(&simulation.cluster(), &simulation.settings, simulation.now);
    let mut waves = Vec::new();
    simulation.upgrade(NEW);
    simulation.run_while(|simulation| {
        let status = simulation.status();
        if usize::try_from(status.wave).unwrap() > waves.len() {
            waves.push(
                status
                    .restarts
                    .iter()
                    .map(|restart| restart.workload.clone())
                    .collect::<Vec<_>>(),
            );
        }
        let is_reached = status.workloads.remaining == 0;
        assert!(is_reached || simulation.images.select(None, NEW) == OLD);
        status.phase != Phase::Complete
    });
    let names = waves
        .iter()
        .map(|wave| wave.iter().map(|owner| &*owner.name).collect::<String>());
    assert_eq!(names.collect::<Vec<_>>(), ["z-shared", "ab", "cdef", "gh"]);
    assert_eq!(plan.waves, waves);
    assert_eq!(
        (simulation.tags(), simulation.patches()),
        (vec!["new"; 9], vec![1; 9])
    );
    assert_eq!(simulation.images, Images::only(NEW));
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
fn no_wave_starts_while_the_control_plane_is_being_upgraded() {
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
fn pause_lets_the_wave_finish_and_abort_returns_updated_workloads() {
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
    assert_eq!(
        (simulation.status().phase, simulation.tags()),
        (Phase::Aborted, vec!["old", "old"])
    );
    assert_eq!(simulation.patches(), [2, 0]);
    simulation.rollout.spec.paused = false;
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
    assert_eq!(
        simulation
            .images
            .select(simulation.apps["a"].annotation().as_str(), ""),
        NEW
    );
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

#[rstest::rstest]
#[case::rollouts(Some(OLD))]
#[case::halted_rollout(Some("daprd:crash"))]
#[case::only_trust_anchors(None)]
fn expiring_trust_anchors_cause_one_restart_if_that_helps(#[case] image: Option<&str>) {
    let mut simulation = Simulation::new(&["a", "b"]);
    simulation.settings.image = image.map(str::to_owned);
    simulation.restart_controller();
    for pod in &mut simulation.apps.get_mut("b").unwrap().pods {
        let conditions = pod["status"]["conditions"].as_array_mut().unwrap();
        conditions.push(json!({"type": "trilby.dev/TrustAnchorsExpiring", "status": "True"}));
    }
    simulation.run_for(5);
    assert_eq!(
        simulation.apps["b"].patches, 0,
        "new pods would get the same roots"
    );
    simulation.anchors = "roots and a newer root";
    simulation.run_for(10);
    assert_eq!(
        (simulation.apps["b"].patches, simulation.tags()),
        (1, vec!["old", "old"])
    );
    assert!(
        simulation
            .reasons
            .contains(&Reason::RestartedForTrustAnchors)
    );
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
