//! Groups all workloads by their standing.

use std::collections::{BTreeMap, BTreeSet};

use trilby_crds::sidecar_rollout::{Counts, WorkloadNote, WorkloadRef};
use trilby_diagnostics::Reason;
use trilby_model::rollout::{revision, selected_revision};

use crate::{
    attempt::{Attempt, Direction},
    cluster::Cluster,
    hold::{Effect, Hold},
    outcome::{has_reason, is_of_namespace},
    round::Round,
    survey::{Due, Standing, Survey},
};

/// The workloads that this control plane serves. Each workload is in exactly one group.
#[derive(Debug, Default)]
pub(crate) struct Census<'a> {
    /// The workloads that need no restart, in order.
    pub(crate) updated: Vec<WorkloadRef>,
    /// The workloads that need a restart while the rollout is paused, halted or aborted.
    pub(crate) outdated: Vec<WorkloadRef>,
    /// The workloads whose restart is in progress.
    pub(crate) restarting: Vec<WorkloadRef>,
    pub(crate) held: BTreeMap<WorkloadRef, Hold>,
    /// The workloads that may restart now, ordered by namespace.
    pub(crate) due: Vec<Due<'a>>,
    /// Number of workloads in any group whose trust anchors expire unless a user resumes the rollout.
    expiring: usize,
}

impl<'a> Census<'a> {
    pub(crate) fn take(round: Round<'a>, attempt: &Attempt) -> Self {
        let survey = Survey::new(round, attempt);
        let mut census = Self::default();
        let restarts = attempt.restarts.iter();
        let restarting: BTreeSet<_> = restarts.map(|restart| &restart.workload).collect();
        for (owner, standing) in survey.all() {
            if restarting.contains(&owner) {
                census.restarting.push(owner);
                continue;
            }
            match standing {
                Standing::Updated => census.updated.push(owner),
                Standing::Outdated => census.outdated.push(owner),
                Standing::Due(due) => census.due.push(due),
                Standing::Held(hold) => {
                    census.held.insert(owner, hold);
                }
            }
        }
        let needs_resume = |owner: &WorkloadRef| {
            attempt.is_frozen(round) || matches!(census.held.get(owner), Some(Hold::Excluded(_)))
        };
        census.expiring = survey.expiring().into_iter().filter(needs_resume).count();
        census
    }

    /// Returns the number of workloads that are restarting, or that no hold keeps from restarting.
    fn unfinished(&self) -> usize {
        self.outdated.len() + self.restarting.len() + self.due.len()
    }

    pub(crate) fn total(&self) -> usize {
        self.updated.len() + self.unfinished() + self.held.len()
    }

    /// Returns the workloads without which the rollout is not complete.
    pub(crate) fn awaited(&self) -> impl Iterator<Item = &WorkloadRef> {
        let held = self.held.iter();
        let waiting = held.filter(|(_, hold)| hold.effect() == Effect::Waits);
        self.outdated
            .iter()
            .chain(&self.restarting)
            .chain(self.due.iter().map(|due| &due.owner))
            .chain(waiting.map(|(owner, _)| owner))
    }

    pub(crate) fn counts(&self) -> Counts {
        let saturated = |count: usize| i32::try_from(count).unwrap_or(i32::MAX);
        let effects = self.held.values().map(Hold::effect);
        let skipped = effects.filter(|effect| *effect == Effect::Skipped).count();
        Counts {
            updated: saturated(self.updated.len()),
            remaining: saturated(self.unfinished() + self.held.len() - skipped),
            skipped: saturated(skipped),
            expiring: saturated(self.expiring),
        }
    }

    /// Returns true if the image is untested, and each outdated workload is held indefinitely.
    pub(crate) fn lacks_canary(&self, round: Round<'_>, attempt: &Attempt) -> bool {
        attempt.needs_canary(round) && !self.held.is_empty() && self.awaited().next().is_none()
    }

    /// Returns true if the new image may become the default. That needs a verified workload, unless
    /// no workload is outdated.
    pub(crate) fn is_complete(&self, round: Round<'_>, attempt: &Attempt) -> bool {
        attempt.direction(round) == Direction::Forward
            && attempt.restarts.is_empty()
            && self.awaited().next().is_none()
            && !self.lacks_canary(round, attempt)
    }

    pub(crate) fn waits_for_window(&self) -> bool {
        let mut holds = self.held.values();
        holds.any(|hold| matches!(hold, Hold::OutsideWindow(_)))
    }

    /// Returns true if an exclusion must be kept, because its workload could restart without it.
    pub(crate) fn needs_exclusion(&self, cluster: &Cluster, exclusion: &WorkloadNote) -> bool {
        let owner = &exclusion.workload;
        if is_of_namespace(exclusion) {
            return cluster.namespace(&owner.namespace).is_some();
        }
        cluster.workload(owner).is_some_and(|workload| {
            // Right after a revert, the pods still run the new image. The same is true of a stall.
            has_reason(exclusion, Reason::AnnotationReverted)
                || workload.unrest.is_some()
                || self.updated.binary_search(owner).is_err()
        })
    }

    /// Returns the updated workloads whose annotation selects the image that is being rolled out.
    pub(crate) fn into_reached(self, round: Round<'_>) -> Vec<WorkloadRef> {
        let revision = revision(round.image());
        let selects_image = |owner: &WorkloadRef| {
            let workload = round.cluster.workload(owner);
            let annotation = workload.and_then(|workload| workload.annotation.as_deref());
            annotation.map(selected_revision) == Some(revision.as_str())
        };
        self.updated.into_iter().filter(selects_image).collect()
    }
}
