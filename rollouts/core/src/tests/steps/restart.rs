//! Tests the transitions of restarts.

use rstest::rstest;
use trilby_crds::sidecar_rollout::{Baseline, Cause, RecentFailure, Restart, Step};

use super::scene::{Scene, deployment};
use crate::{
    Feedback, Rejection,
    attempt::Attempt,
    outcome::Outcome,
    restart::{Advance, advance},
    supervision::advance_restarts,
    tests::simulation::{NEW, OLD},
};

fn advance_alone(scene: &Scene, feedback: &Feedback, restart: &Restart) -> Advance {
    advance(scene.round(), &Attempt::default(), feedback, restart)
}

fn steps(attempt: &Attempt) -> Vec<Step> {
    attempt
        .restarts
        .iter()
        .map(|restart| restart.step)
        .collect()
}

#[rstest]
#[case(15, Step::Pending, 0)]
#[case(16, Step::Starting, 1)]
fn restart_waits_for_a_baseline_for_a_limited_time(
    #[case] seconds: i64,
    #[case] step: Step,
    #[case] patches: usize,
) {
    let mut scene = Scene::new(&["a"]);
    let restart = scene.restart("a", Step::Pending);
    scene.wait(seconds);
    let advance = advance_alone(&scene, &Feedback::default(), &restart);
    assert_eq!(advance.restart.unwrap().step, step);
    assert_eq!(advance.actions.len(), patches);
}

#[rstest]
fn pause_cancels_a_restart_that_has_not_changed_the_workload(
    #[values(Step::Pending, Step::Starting)] step: Step,
) {
    let mut scene = Scene::new(&["a"]);
    scene.spec.paused = true;
    let feedback = scene.sampled(&["a"], &Baseline::default());
    let advance = advance_alone(&scene, &feedback, &scene.restart("a", step));
    assert_eq!(advance, Advance::default());
}

#[test]
fn second_actor_host_waits_and_keeps_its_first_baseline() {
    let scene = Scene::new(&["a", "b"]);
    let host = |calls| Baseline {
        hosts_actors: true,
        calls,
        ..Baseline::default()
    };
    let restarts = ["a", "b"].map(|name| scene.restart(name, Step::Pending));
    let mut attempt = Attempt {
        restarts: restarts.into(),
        ..Attempt::default()
    };
    for calls in [1, 2] {
        let feedback = scene.sampled(&["a", "b"], &host(calls));
        attempt = advance_restarts(scene.round(), attempt, &feedback).attempt;
        assert_eq!(steps(&attempt), [Step::Starting, Step::Pending]);
        assert_eq!(attempt.restarts[1].baseline, Some(host(1)));
    }
}

#[test]
fn halt_cancels_a_pending_restart_in_the_same_round() {
    let mut scene = Scene::new(&["a", "b"]);
    scene.update("a", OLD);
    let attempt = Attempt {
        restarts: vec![
            scene.restart("a", Step::Updating),
            scene.restart("b", Step::Pending),
        ],
        recent_failures: vec![RecentFailure::default()],
        ..Attempt::default()
    };
    let feedback = scene.sampled(&["b"], &Baseline::default());
    let supervised = advance_restarts(scene.round(), attempt, &feedback);
    assert_eq!(steps(&supervised.attempt), [Step::Restoring]);
    assert_eq!(supervised.actions.len(), 1);
}

#[test]
fn baseline_is_bounded() {
    let scene = Scene::new(&["a"]);
    let sample = Baseline {
        features: vec!["x".repeat(1024); 20],
        ..Baseline::default()
    };
    let feedback = scene.sampled(&["a"], &sample);
    let advance = advance_alone(&scene, &feedback, &scene.restart("a", Step::Pending));
    assert_eq!(advance.restart.unwrap().baseline.unwrap().features.len(), 4);
}

#[test]
fn abort_restores_a_workload_that_is_being_updated() {
    let mut scene = Scene::new(&["a"]);
    scene.update("a", NEW);
    scene.spec.aborted_image = Some(NEW.into());
    let restart = scene.restart("a", Step::Updating);
    let advance = advance_alone(&scene, &Feedback::default(), &restart);
    assert_eq!(advance.restart.unwrap().step, Step::Restoring);
    assert_eq!(advance.outcome, None);
}

#[test]
fn restart_for_trust_anchors_has_no_health_gates() {
    let mut scene = Scene::new(&["a"]);
    scene.update("a", OLD);
    let restart = Restart {
        cause: Cause::TrustAnchors,
        ..scene.restart("a", Step::Updating)
    };
    let advance = advance_alone(&scene, &Feedback::default(), &restart);
    let cause = restart.cause;
    assert_eq!(advance.outcome, Some(Outcome::Replaced { cause }));
    assert_eq!(advance.restart, None);
}

#[test]
fn actor_host_does_not_wait_for_a_slow_one() {
    let mut scene = Scene::new(&["a", "b"]);
    let mut attempt = Attempt::default();
    attempt.start(scene.restart("a", Step::Updating));
    let restart = scene.restart("b", Step::Pending);
    for (seconds, step) in [(660, Step::Pending), (1, Step::Starting)] {
        scene.wait(seconds);
        let advance = advance(scene.round(), &attempt, &Feedback::default(), &restart);
        assert_eq!(advance.restart.unwrap().step, step);
    }
}

#[rstest]
#[case::before_the_deadline(300, true, None)]
#[case::new_process(301, false, None)]
#[case::after_the_deadline(301, true, Some(Outcome::RollbackRejected { error: "denied".into() }))]
fn rejected_rollback_is_repeated_until_the_deadline(
    #[case] seconds: i64,
    #[case] has_acted: bool,
    #[case] outcome: Option<Outcome>,
) {
    let mut scene = Scene::new(&["a"]);
    scene.update("a", NEW);
    let restart = scene.restart("a", Step::Restoring);
    scene.wait(seconds);
    let feedback = Feedback {
        annotations: [(deployment("a"), Err(Rejection::new("denied")))].into(),
        has_acted,
        ..Feedback::default()
    };
    let advance = advance_alone(&scene, &feedback, &restart);
    assert_eq!(advance.actions.len(), usize::from(outcome.is_none()));
    assert_eq!(advance.outcome, outcome);
}
