//! Tests the health gates on a workload whose pods are replaced and ready.

use rstest::rstest;
use trilby_crds::sidecar_rollout::{Baseline, Connection, Restart, Step};
use trilby_diagnostics::Reason;

use super::scene::Scene;
use crate::{
    Feedback,
    attempt::Attempt,
    outcome::Outcome,
    restart::advance,
    tests::simulation::{NEW, OLD},
};

/// Returns the outcome after the pods have run `image` for some seconds.
fn outcome(image: &str, before: Baseline, after: &Baseline, seconds: i64) -> Option<Outcome> {
    let mut scene = Scene::new(&["a"]);
    scene.update("a", image);
    let restart = Restart {
        baseline: Some(before),
        ..scene.restart("a", Step::Verifying)
    };
    scene.wait(seconds);
    let feedback = scene.sampled(&["a"], after);
    advance(scene.round(), &Attempt::default(), &feedback, &restart).outcome
}

fn failure_reason(outcome: Option<&Outcome>) -> Option<Reason> {
    match outcome? {
        Outcome::Failed(failure) => Some(failure.reason),
        _ => None,
    }
}

#[test]
fn lost_connection_delays_the_verdict_and_fails_at_the_deadline() {
    let connected = Baseline {
        connections: vec![Connection::Scheduler],
        ..Baseline::default()
    };
    let after = |sample, seconds| outcome(NEW, connected.clone(), sample, seconds);
    let disconnected = Baseline::default();
    assert_eq!(after(&disconnected, 360), None);
    assert_eq!(after(&connected, 360), Some(Outcome::Verified));
    let late = after(&disconnected, 361);
    assert_eq!(failure_reason(late.as_ref()), Some(Reason::SidecarDegraded));
    assert!(late.unwrap().message().ends_with("scheduler connection"));
}

#[rstest]
#[case(20, None)]
#[case(31, Some(Reason::SidecarDegraded))]
fn lost_feature_fails_after_the_warm_up_whatever_its_name(
    #[case] seconds: i64,
    #[case] expected: Option<Reason>,
) {
    let before = Baseline {
        features: vec!["subscription bus/new connection".into()],
        ..Baseline::default()
    };
    let outcome = outcome(NEW, before, &Baseline::default(), seconds);
    assert_eq!(failure_reason(outcome.as_ref()), expected);
}

#[rstest]
#[case::too_few_calls(19, 19, true)]
#[case::tolerated_increase(100, 5, true)]
#[case::larger_increase(100, 6, false)]
fn error_rate_has_a_tolerance(#[case] calls: i64, #[case] failed_calls: i64, #[case] passes: bool) {
    let after = Baseline {
        calls,
        failed_calls,
        ..Baseline::default()
    };
    let outcome = outcome(NEW, Baseline::default(), &after, 60);
    assert_eq!(outcome.unwrap() == Outcome::Verified, passes);
}

#[test]
fn pod_that_got_the_old_image_fails() {
    let outcome = outcome(OLD, Baseline::default(), &Baseline::default(), 0);
    assert_eq!(
        failure_reason(outcome.as_ref()),
        Some(Reason::UnexpectedImage)
    );
}

#[rstest]
#[case::canary(0, 20, 1, false)]
#[case::small_workload(1, 19, 1, false)]
#[case::small_share(1, 20, 1, true)]
#[case::larger_share(1, 20, 2, false)]
fn small_share_of_pods_may_fail_after_the_canary(
    #[case] verified: i32,
    #[case] replicas: u32,
    #[case] crashed: usize,
    #[case] passes: bool,
) {
    let mut scene = Scene::new(&["a"]);
    scene.update("a", NEW);
    scene.scale("a", replicas);
    scene.crash("a", crashed);
    let restart = scene.restart("a", Step::Verifying);
    scene.wait(60);
    let attempt = Attempt {
        verified,
        ..Attempt::default()
    };
    let outcome = advance(scene.round(), &attempt, &Feedback::default(), &restart).outcome;
    assert_eq!(outcome.unwrap() == Outcome::Verified, passes);
}
