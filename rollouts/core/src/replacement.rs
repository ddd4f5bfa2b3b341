//! Tracks how Kubernetes replaces the pods of a workload.

use jiff::{SignedDuration, Timestamp};
use trilby_crds::sidecar_rollout::{Restart, Step};

use crate::{
    cluster::{ObservedPod, ObservedWorkload},
    round::Round,
};

/// The replacement of a workload's pods by the pods of one template.
pub(crate) struct Replacement<'a> {
    pub(crate) round: Round<'a>,
    pub(crate) restart: &'a Restart,
    pub(crate) workload: &'a ObservedWorkload,
    /// The pods that were created from the template.
    pub(crate) pods: Vec<&'a ObservedPod>,
}

impl Replacement<'_> {
    /// Returns true if the workload is at rest and only stragglers are left of other templates.
    pub(crate) fn is_complete(&self) -> bool {
        let all = self.round.cluster.pods_of(&self.restart.workload);
        self.workload.unrest.is_none() && all.count() <= self.pods.len() + self.workload.stragglers
    }

    /// Returns true if the current step of the restart has made no progress within the deadline.
    /// Each new pod counts as progress, but the step gets at most one deadline for each replica.
    pub(crate) fn is_overdue(&self) -> bool {
        let settings = self.round.settings;
        let soak = match self.restart.step {
            Step::Verifying => settings.soak_time,
            _ => SignedDuration::ZERO,
        };
        let deadline = settings.progress_deadline.saturating_add(soak);
        let start = self.restart.since.0;
        let creations = self.pods.iter().map(|pod| pod.created);
        let progress = creations.fold(start, Timestamp::max);
        let steps = i32::try_from(self.workload.replicas)
            .unwrap_or(i32::MAX)
            .saturating_add(1);
        self.round.age(progress) > deadline
            || self.round.age(start) > deadline.saturating_mul(steps)
    }
}
