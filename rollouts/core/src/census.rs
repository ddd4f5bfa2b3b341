//! Groups all workloads by their standing.

use std::collections::{BTreeMap, BTreeSet};

use trilby_crds::sidecar_rollout::{Counts, WorkloadNote, WorkloadRef};
use trilby_diagnostics::Reason;

use crate::{
    attempt::Attempt,
    cluster::Cluster,
    hold::{Effect, Hold},
    round::Round,
    survey::{Due, Standing, Survey},
};

/// The workloads that this control plane serves. Each workload is in exactly one group.
#[derive(Debug, Default)]
pub(crate) struct Census<'a> {
    /// The workloads that need no restart.
    pub(crate) updated: Vec<WorkloadRef>,
    /// The workloads that need the new image while the rollout does not move forward.
    pub(crate) outdated: Vec<WorkloadRef>,
    /// The workloads whose restart is in progress.
    pub(crate) restarting: Vec<WorkloadRef>,
    pub(crate) held: BTreeMap<WorkloadRef, Hold>,
    /// The workloads that may restart now, ordered by namespace.
    pub(crate) due: Vec<Due<'a>>,
}

impl<'a> Census<'a> {
    pub(crate) fn take(round: Round<'a>, attempt: &Attempt) -> Self {
        let mut census = Self::default();
        for (owner, standing) in Survey::new(round, attempt).all() {
            let mut restarts = attempt.restarts.iter();
            if restarts.any(|restart| restart.workload == owner) {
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
        census
    }

    /// Returns the number of workloads that are restarting, or that no hold keeps from restarting.
    fn unfinished(&self) -> usize {
        self.outdated.len() + self.restarting.len() + self.due.len()
    }

    pub(crate) fn counts(&self) -> Counts {
        let saturated = |count: usize| i32::try_from(count).unwrap_or(i32::MAX);
        let effects = self.held.values().map(Hold::effect);
        let skipped = effects.filter(|effect| *effect == Effect::Skipped).count();
        Counts {
            updated: saturated(self.updated.len()),
            remaining: saturated(self.unfinished() + self.held.len() - skipped),
            skipped: saturated(skipped),
        }
    }

    /// Returns true if the new image may become the default. That needs a verified workload, unless
    /// no workload could ever be the canary.
    pub(crate) fn is_complete(&self, attempt: &Attempt) -> bool {
        let lacks_canary = attempt.verified == 0;
        let blocks = |hold: &Hold| match hold.effect() {
            Effect::Waits => true,
            Effect::Deferred => lacks_canary,
            Effect::Skipped => lacks_canary && matches!(hold, Hold::Excluded(_)),
        };
        self.unfinished() == 0 && !self.held.values().any(blocks)
    }

    pub(crate) fn waits_for_window(&self) -> bool {
        let mut holds = self.held.values();
        holds.any(|hold| matches!(hold, Hold::OutsideWindow(_)))
    }

    /// Returns true if an exclusion must be kept, because its workload could restart without it.
    pub(crate) fn needs_exclusion(&self, cluster: &Cluster, exclusion: &WorkloadNote) -> bool {
        let workload = &exclusion.workload;
        // Right after a revert, the pods still run the new image, so the workload counts as updated.
        let is_reverted = exclusion.reason == Reason::AnnotationReverted.name()
            && cluster.workload(workload).is_some();
        is_reverted || self.held.contains_key(workload) || self.restarting.contains(workload)
    }

    /// Returns the updated workloads whose annotation selects the image that is being rolled out.
    pub(crate) fn reached(&self, round: Round<'_>) -> BTreeSet<WorkloadRef> {
        let selects_image = |owner: &&WorkloadRef| {
            let workload = round.cluster.workload(owner);
            workload
                .is_some_and(|workload| round.is_image_selected_by(workload.annotation.as_deref()))
        };
        self.updated.iter().filter(selects_image).cloned().collect()
    }
}
