//! Tests how outcomes change an attempt.

use std::collections::BTreeSet;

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
fn first_failure_is_kept() {
    let scene = Scene::new(&["a"]);
    let restart = scene.restart("a", Step::Updating);
    let attempt = Attempt::default()
        .after(scene.round(), &restart, &failed(Reason::SidecarCrashing))
        .after(scene.round(), &restart, &failed(Reason::PodNotReady));
    assert_eq!(attempt.failure.unwrap().reason, "SidecarCrashing");
}

#[test]
fn too_many_exclusions_halt_the_attempt() {
    let exclude = |attempt: Attempt, number: u16| {
        attempt.excluding(&deployment(&number.to_string()), &Outcome::Reverted)
    };
    let attempt = (0..500).fold(Attempt::default(), exclude);
    let attempt = exclude(attempt, 0);
    assert_eq!(attempt.failure, None);
    let attempt = exclude(attempt, 500);
    assert_eq!(attempt.excluded.len(), 500);
    assert_eq!(attempt.failure.unwrap().reason, "TooManyExcluded");
}

#[test]
fn revert_is_announced_once_on_the_workload_and_the_rollout() {
    let mut scene = Scene::new(&["kept", "reverted"]);
    scene.update("kept", NEW);
    let reached = BTreeSet::from(["kept", "reverted", "deleted"].map(deployment));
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
