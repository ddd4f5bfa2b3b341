//! The state of a rollout, which the status carries from one round to the next.

use trilby_crds::sidecar_rollout::{Restart, SidecarRolloutStatus, WorkloadNote, WorkloadRef};
use trilby_diagnostics::Reason;

use crate::{
    outcome::{Outcome, note},
    round::Round,
};

/// Number of excluded workloads at which the rollout halts. It bounds the size of the status.
const MAX_EXCLUDED: usize = 500;

/// The progress of one attempt to roll out one image. Each attempt begins with a canary.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Attempt {
    /// Number of the latest wave.
    pub(crate) wave: i32,
    /// Number of workloads that have passed the health gates.
    pub(crate) verified: i32,
    /// The restarts in progress. They can stem from an earlier attempt.
    pub(crate) restarts: Vec<Restart>,
    /// The failure that halted the attempt.
    pub(crate) failure: Option<WorkloadNote>,
    /// The workloads that do not restart again.
    pub(crate) excluded: Vec<WorkloadNote>,
}

/// Determines which image workloads move to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Direction {
    /// Workloads move to the new image.
    Forward,
    /// Workloads keep their image, because the rollout is paused or halted.
    Stopped,
    /// Updated workloads return to the default image.
    Back,
}

impl Attempt {
    /// Returns the attempt that `status` describes, or `None` if the image or `spec.attempt` has
    /// changed since then.
    pub(crate) fn resume(round: Round<'_>, status: &SidecarRolloutStatus) -> Option<Self> {
        let image = round.image();
        let is_same = status.image == image && status.attempt == round.spec.attempt;
        // The status of a completed rollout remains while rollouts are disabled.
        let is_stale =
            !image.is_empty() && status.default_image == image && !round.is_image_default();
        (is_same && !is_stale).then(|| Self {
            wave: status.wave,
            verified: status.verified,
            restarts: status.restarts.clone(),
            failure: status.failure.clone(),
            excluded: status.excluded.clone(),
        })
    }

    /// Begins an attempt. It takes over the restarts in progress, so that none is left unsupervised.
    pub(crate) fn begin(status: &SidecarRolloutStatus) -> Self {
        Self {
            restarts: status.restarts.clone(),
            ..Self::default()
        }
    }

    pub(crate) fn direction(&self, round: Round<'_>) -> Direction {
        let is_aborted = round.spec.aborted_image.as_deref() == Some(round.image());
        if is_aborted && !round.is_image_default() {
            Direction::Back
        } else if round.spec.paused || self.failure.is_some() {
            Direction::Stopped
        } else {
            Direction::Forward
        }
    }

    pub(crate) fn exclusion(&self, workload: &WorkloadRef) -> Option<&WorkloadNote> {
        self.excluded.iter().find(|note| note.workload == *workload)
    }

    /// Returns the attempt after a restart has had an outcome.
    pub(crate) fn after(self, round: Round<'_>, restart: &Restart, outcome: &Outcome) -> Self {
        // The results of an image that a later upgrade has replaced do not count for its successor.
        let is_current = round.is_image_selected_by(Some(&restart.annotation));
        match outcome {
            Outcome::Verified if is_current => Self {
                verified: self.verified + 1,
                ..self
            },
            Outcome::Failed(failure) if is_current => {
                self.halted_by(note(&restart.workload, failure.reason, &failure.message))
            }
            _ if outcome.excludes_workload() => self.excluding(&restart.workload, outcome),
            _ => self,
        }
    }

    /// Excludes a workload because of an outcome. Halts the attempt if too many are excluded.
    pub(crate) fn excluding(mut self, workload: &WorkloadRef, outcome: &Outcome) -> Self {
        if self.exclusion(workload).is_some() {
            return self;
        }
        if self.excluded.len() >= MAX_EXCLUDED {
            let message =
                format!("the restarts of more than {MAX_EXCLUDED} workloads did not work");
            return self.halted_by(note(workload, Reason::TooManyExcluded, &message));
        }
        self.excluded
            .push(note(workload, outcome.reason(), &outcome.message()));
        self
    }

    /// Halts the attempt. An attempt that is already halted keeps its first failure.
    fn halted_by(self, failure: WorkloadNote) -> Self {
        Self {
            failure: self.failure.or(Some(failure)),
            ..self
        }
    }

    /// Adds the restarts of a new wave, unless the wave is empty.
    pub(crate) fn with_wave(mut self, restarts: Vec<Restart>) -> Self {
        self.wave += i32::from(!restarts.is_empty());
        self.restarts.extend(restarts);
        self
    }

    /// Removes the exclusions for which `is_needed` returns false.
    pub(crate) fn retaining_exclusions(
        mut self,
        is_needed: impl Fn(&WorkloadNote) -> bool,
    ) -> Self {
        self.excluded.retain(is_needed);
        self
    }
}
