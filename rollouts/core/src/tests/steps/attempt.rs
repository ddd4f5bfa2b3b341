//! Tests how outcomes change an attempt.

use trilby_crds::sidecar_rollout::Step;
use trilby_diagnostics::Reason;

use super::scene::{Scene, deployment};
use crate::{
    attempt::Attempt,
    census::Census,
    outcome::{Failure, Outcome, note},
    supervision::exclude_reverted,
    tests::simulation::NEW,
};

fn failed(reason: Reason) -> Outcome {
    let message = String::new();
    Outcome::Failed(Failure { reason, message })
}

#[test]
fn outcomes_of_a_replaced_image_do_not_count() {
    let mut scene = Scene::new(&["a"]);
    let restart = scene.restart("a", Step::Verifying);
    for outcome in [Outcome::Verified, failed(Reason::PodNotReady)] {
        let changes_attempt = |scene: &Scene| {
            Attempt::default().after(scene.round(), &restart, &outcome) != Attempt::default()
        };
        scene.settings.image = Some(NEW.into());
        assert!(changes_attempt(&scene), "{outcome:?}");
        scene.settings.image = Some("daprd:newer".into());
        assert!(!changes_attempt(&scene), "{outcome:?}");
    }
}

#[test]
fn halt_keeps_its_first_failure_unless_a_later_one_stops_more() {
    let halt = |attempt: Attempt, reason| attempt.halted_by(note(&deployment("a"), reason, ""));
    let reasons = [Reason::SidecarCrashing, Reason::PodNotReady];
    let attempt = reasons.into_iter().fold(Attempt::default(), halt);
    assert_eq!(attempt.failure.as_ref().unwrap().reason, "SidecarCrashing");
    let attempt = halt(attempt, Reason::RestartStalled);
    assert_eq!(attempt.failure.unwrap().reason, "RestartStalled");
}

#[rstest::rstest]
#[case::one_in_twenty(19, None)]
#[case::one_in_ten(9, Some(13))]
fn only_the_recent_share_of_failures_counts(#[case] gap: i32, #[case] halts_at: Option<usize>) {
    let scene = Scene::new(&["a"]);
    let mut attempt = Attempt {
        verified: 4000,
        succeeded: 4000,
        ..Attempt::default()
    };
    let halt = (1..100).find(|number| {
        let restart = scene.restart(&format!("n{number}.x"), Step::Updating);
        let outcome = failed(Reason::SidecarCrashing);
        attempt = attempt.clone().after(scene.round(), &restart, &outcome);
        attempt.succeeded += gap;
        attempt.failure.is_some()
    });
    assert_eq!(halt, halts_at);
}

#[rstest::rstest]
#[case::one_namespace("a.x#", 101, None)]
#[case::many_namespaces("n#.x", 500, Some("TooManyExcluded"))]
fn exclusions_are_bounded(
    #[case] pattern: &str,
    #[case] excluded: usize,
    #[case] halt: Option<&str>,
) {
    let exclude = |attempt: Attempt, number: u16| {
        let name = pattern.replace('#', &number.to_string());
        attempt.excluding(&deployment(&name), &Outcome::Reverted)
    };
    let attempt = (0..600).fold(Attempt::default(), exclude);
    assert_eq!(attempt.excluded.len(), excluded);
    assert_eq!(attempt.failure.as_ref().map(|note| &*note.reason), halt);
}

#[test]
fn revert_is_announced_once_on_the_workload_and_the_rollout() {
    let mut scene = Scene::new(&["kept", "reverted"]);
    scene.update("kept", NEW);
    let reached = ["kept", "reverted", "deleted"].map(deployment);
    let (attempt, notices) = exclude_reverted(scene.round(), Attempt::default(), &reached);
    let subjects: Vec<_> = notices
        .iter()
        .map(|notice| notice.workload.as_ref()?.name.as_deref())
        .collect();
    assert_eq!(subjects, [Some("reverted"), None]);
    let (attempt, notices) = exclude_reverted(scene.round(), attempt, &reached);
    assert!(notices.is_empty());
    assert_eq!(attempt.excluded.len(), 1);
}

#[rstest::rstest]
#[case("outdated", Reason::WorkloadFailed, true)]
#[case("updated", Reason::WorkloadFailed, false)]
#[case("updated", Reason::AnnotationReverted, true)]
#[case("deleted", Reason::AnnotationReverted, false)]
fn exclusion_lasts_while_the_workload_could_restart(
    #[case] name: &str,
    #[case] reason: Reason,
    #[case] is_needed: bool,
) {
    let mut scene = Scene::new(&["outdated", "updated"]);
    scene.update("updated", NEW);
    let exclusion = note(&deployment(name), reason, "");
    let attempt = Attempt {
        excluded: vec![exclusion.clone()],
        ..Attempt::default()
    };
    let census = Census::take(scene.round(), &attempt);
    assert_eq!(
        census.needs_exclusion(&scene.cluster, &exclusion),
        is_needed
    );
}
