//! Follows the workloads that are restarting or have restarted.

use trilby_crds::sidecar_rollout::WorkloadRef;
use trilby_model::rollout::{revision, selected_revision};

use crate::{
    attempt::{Attempt, Direction},
    decision::{Action, Feedback, Notice},
    outcome::Outcome,
    restart,
    round::Round,
};

/// The attempt after a step of the round, with the actions and Events of that step.
#[derive(Debug)]
pub(crate) struct Supervised {
    pub(crate) attempt: Attempt,
    pub(crate) actions: Vec<Action>,
    pub(crate) notices: Vec<Notice>,
}

/// Excludes the workloads of `reached` that no longer get the new image. Restarting them again
/// would start an endless fight with the client that reverts the annotation.
pub(crate) fn exclude_reverted(
    round: Round<'_>,
    mut attempt: Attempt,
    reached: &[WorkloadRef],
) -> (Attempt, Vec<Notice>) {
    let mut notices = Vec::new();
    if attempt.direction(round) == Direction::Back {
        return (attempt, notices);
    }
    let revision = revision(round.image());
    let is_reverted = |owner: &&WorkloadRef| {
        let workload = round.cluster.workload(owner);
        workload.is_some_and(|workload| {
            let annotation = workload.annotation.as_deref();
            annotation.map(selected_revision) != Some(revision.as_str())
                && round.image_of(owner, annotation) != Some(round.image())
        })
    };
    for owner in reached.iter().filter(is_reverted) {
        notices.extend(announce(round, &attempt, owner, &Outcome::Reverted));
        attempt = attempt.excluding(owner, &Outcome::Reverted);
    }
    (attempt, notices)
}

/// Advances all restarts in order. Each restart sees the results of the earlier ones, so that two
/// actor hosts never start together, and a halt cancels the pending restarts that follow it.
pub(crate) fn advance_restarts(
    round: Round<'_>,
    mut attempt: Attempt,
    feedback: &Feedback,
) -> Supervised {
    let mut actions = Vec::new();
    let mut notices = Vec::new();
    // The restarts rotate through the list, which thus holds all others while one advances.
    for _ in 0..attempt.restarts.len() {
        let restart = attempt.restarts.remove(0);
        let advance = restart::advance(round, &attempt, feedback, &restart);
        if let Some(outcome) = &advance.outcome {
            notices.extend(announce(round, &attempt, &restart.workload, outcome));
            attempt = attempt.after(round, &restart, outcome);
        }
        attempt.restarts.extend(advance.restart);
        actions.extend(advance.actions);
    }
    Supervised {
        attempt,
        actions,
        notices,
    }
}

/// Returns an Event on the workload, for its owners, and one on the rollout, for administrators.
/// Only the first exclusion of a workload is announced.
fn announce(
    round: Round<'_>,
    attempt: &Attempt,
    owner: &WorkloadRef,
    outcome: &Outcome,
) -> Vec<Notice> {
    let Some(workload) = round.cluster.workload(owner) else {
        return Vec::new();
    };
    if outcome.is_setback() && attempt.exclusions_of(owner).next().is_some() {
        return Vec::new();
    }
    let resource = workload.source.resource_type();
    let on_workload = Notice {
        workload: Some(resource.object_ref(&owner.namespace, &owner.name, &workload.uid)),
        reason: outcome.reason(),
        message: outcome.message(),
    };
    let on_rollout = Notice {
        workload: None,
        reason: outcome.reason(),
        message: format!("{owner}: {}", outcome.message()),
    };
    vec![on_workload, on_rollout]
}
