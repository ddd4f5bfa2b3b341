//! The state of a rollout, which the status carries from one round to the next.

use trilby_crds::sidecar_rollout::{
    RecentFailure, Restart, SidecarRolloutStatus, WorkloadNote, WorkloadRef,
};
use trilby_diagnostics::Reason;
use trilby_model::rollout::IMAGES_CONFIG_MAP;

use crate::{
    outcome::{Outcome, has_reason, is_gate_failure, note},
    round::Round,
};

/// The progress of one attempt to roll out one image. Each attempt begins with a single restart.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Attempt {
    /// Number of workloads that have passed the health gates with the image, in all attempts.
    pub(crate) verified: i32,
    /// Number of restarts that have succeeded since the attempt began or was last complete.
    pub(crate) succeeded: i32,
    /// Namespace of the restart that began last.
    pub(crate) last_namespace: String,
    /// The restarts in progress. They can stem from an earlier attempt.
    pub(crate) restarts: Vec<Restart>,
    /// The failures that count toward a halt. Each namespace has at most one entry.
    pub(crate) recent_failures: Vec<RecentFailure>,
    /// The failure that halted the attempt.
    pub(crate) failure: Option<WorkloadNote>,
    /// The workloads and namespaces that do not restart again, ordered by namespace.
    pub(crate) excluded: Vec<WorkloadNote>,
    /// The image that was the default before the current one.
    pub(crate) previous_default: Option<String>,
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
        let is_same = describes_image(round, status) && status.attempt == round.spec.attempt;
        is_same.then(|| Self {
            succeeded: status.succeeded,
            recent_failures: status.recent_failures.clone(),
            failure: status.failure.clone(),
            excluded: lasting_exclusions(round, status),
            ..Self::begin(round, status)
        })
    }

    /// Begins an attempt. It takes over the restarts in progress, so that none is left unsupervised.
    pub(crate) fn begin(round: Round<'_>, status: &SidecarRolloutStatus) -> Self {
        let is_retry = describes_image(round, status);
        Self {
            verified: if is_retry { status.verified } else { 0 },
            last_namespace: status.last_namespace.clone(),
            restarts: status.restarts.clone(),
            failure: lost_status(round, status),
            previous_default: status.previous_default_image.clone(),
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

    /// Returns true if no restart may begin, whatever its cause.
    pub(crate) fn is_frozen(&self, round: Round<'_>) -> bool {
        round.spec.paused || self.failure.as_ref().is_some_and(stops_every_cause)
    }

    /// Returns true if workloads move to an image that no workload has verified yet.
    pub(crate) fn needs_canary(&self, round: Round<'_>) -> bool {
        self.verified == 0
            && !round.is_image_default()
            && self.direction(round) == Direction::Forward
    }

    /// Returns the number of successful restarts that suggest that the next one succeeds too.
    pub(crate) fn confidence(&self, round: Round<'_>) -> usize {
        if self.needs_canary(round) {
            return 0;
        }
        usize::try_from(self.succeeded).unwrap_or_default()
    }

    /// Returns the attempt after a restart has had an outcome.
    pub(crate) fn after(self, round: Round<'_>, restart: &Restart, outcome: &Outcome) -> Self {
        // The results of an image that a later upgrade has replaced do not count for its successor.
        let is_current = round.is_image_selected_by(Some(&restart.annotation));
        let workload = &restart.workload;
        match outcome {
            Outcome::Verified if is_current => Self {
                verified: self.verified.saturating_add(1),
                succeeded: self.succeeded.saturating_add(1),
                ..self
            },
            Outcome::Replaced { .. } => Self {
                succeeded: self.succeeded.saturating_add(1),
                ..self
            },
            Outcome::Failed(_) if !is_current => self,
            // The workload was broken before, so its failure says nothing about the restart.
            Outcome::Failed(_) | Outcome::Stalled if restart.rescue => {
                self.excluding(workload, outcome)
            }
            Outcome::Failed(_) | Outcome::Stalled => self.after_failure(round, workload, outcome),
            _ if outcome.is_setback() => self.excluding(workload, outcome),
            _ => self,
        }
    }

    /// Halts the attempt. A halted attempt keeps its failure, unless the new one stops more.
    pub(crate) fn halted_by(self, failure: WorkloadNote) -> Self {
        let first = self
            .failure
            .filter(|first| stops_every_cause(first) || !stops_every_cause(&failure));
        Self {
            failure: first.or(Some(failure)),
            ..self
        }
    }

    /// Returns the attempt when no restart is left. Later restarts, such as those after the next
    /// rotation of the CA, begin with a single workload again.
    pub(crate) fn at_rest(self, round: Round<'_>) -> Self {
        let replaced = if round.is_image_default() {
            None
        } else {
            round.images.default_image()
        };
        Self {
            previous_default: replaced.map(str::to_owned).or(self.previous_default),
            succeeded: 0,
            recent_failures: Vec::new(),
            ..self
        }
    }

    pub(crate) fn start(&mut self, restart: Restart) {
        self.last_namespace.clone_from(&restart.workload.namespace);
        self.restarts.push(restart);
    }

    pub(crate) fn restarts_in<'a>(
        &'a self,
        namespace: &'a str,
    ) -> impl Iterator<Item = &'a Restart> {
        let restarts = self.restarts.iter();
        restarts.filter(move |restart| restart.workload.namespace == namespace)
    }
}

/// Returns true if `status` is about the current rollout of the image.
fn describes_image(round: Round<'_>, status: &SidecarRolloutStatus) -> bool {
    let image = round.image();
    // The status of a completed rollout remains while rollouts are disabled, but the images do not.
    let is_known = round
        .cluster
        .images()
        .is_some_and(|images| images.contains(image));
    let is_stale = status.default_image == image && !round.is_image_default() && !is_known;
    status.image == image && !is_stale
}

/// Returns the exclusions of `status` that still apply. New trust anchors must reach every workload,
/// so they lift all exclusions that would prevent a restart.
fn lasting_exclusions(round: Round<'_>, status: &SidecarRolloutStatus) -> Vec<WorkloadNote> {
    let mut excluded = status.excluded.clone();
    let anchors = round.cluster.anchors();
    if anchors.is_some() && anchors != status.trust_anchors.as_deref() {
        excluded.retain(is_gate_failure);
    }
    excluded
}

/// Returns a failure if the `ConfigMap` shows an unfinished rollout of which the status has no record.
///
/// A restore from a backup drops the status, and can bring back the control plane before any app.
/// Without a halt, an image that has failed would then become the default for lack of workloads.
fn lost_status(round: Round<'_>, status: &SidecarRolloutStatus) -> Option<WorkloadNote> {
    let is_unfinished =
        round.cluster.images()?.contains(round.image()) && !round.is_image_default();
    let images = WorkloadRef {
        namespace: round.settings.namespace.clone(),
        name: IMAGES_CONFIG_MAP.to_owned(),
        kind: "ConfigMap".to_owned(),
    };
    let message = "the status of an unfinished rollout was lost, as in a restore; when all \
                   workloads are back, run `trilby rollout resume`";
    (is_unfinished && status.image.is_empty())
        .then(|| note(&images, Reason::RolloutStatusLost, message))
}

/// Returns true if a halt is not about the new image, so that it stops all other restarts too.
pub(crate) fn stops_every_cause(failure: &WorkloadNote) -> bool {
    has_reason(failure, Reason::RestartStalled) || has_reason(failure, Reason::TooManyExcluded)
}
