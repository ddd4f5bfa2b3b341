//! The state machine of one restart.
//!
//! ```text
//! Pending ─> Starting ─> Updating ─> Verifying ─> done
//!                           └───────────┴─> Restoring ─> RollingBack ─> done
//! ```

use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use trilby_crds::sidecar_rollout::{Baseline, Cause, Restart, Step};
use trilby_model::NamespacedName;

use crate::{
    attempt::{Attempt, Direction},
    cluster::{ObservedWorkload, Source},
    decision::{Action, Feedback},
    gates::Evidence,
    outcome::Outcome,
    replacement::Replacement,
    round::Round,
    share::small_share,
    survey::{Standing, Survey},
};

/// Time for which the controller retries to sample a sidecar before it continues without a baseline.
const SAMPLE_TOLERANCE: SignedDuration = SignedDuration::from_secs(15);
/// Time within which a written annotation must appear in the workload's pod template.
const PROPAGATION_TIME: SignedDuration = SignedDuration::from_secs(30);
/// Maximum total length of the features in a baseline, in bytes. It bounds the size of the status.
const MAX_FEATURE_BYTES: usize = 4 << 10;
/// Stands in for the API server's message if a patch never had a definite result.
const NO_RESULT: &str = "the request kept failing; see the log of the rollout controller";

/// The result of one round for one restart.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Advance {
    /// The restart after the round, or `None` if it is over.
    pub(crate) restart: Option<Restart>,
    pub(crate) outcome: Option<Outcome>,
    pub(crate) actions: Vec<Action>,
}

/// Advances one of the attempt's restarts by at most one step.
pub(crate) fn advance(
    round: Round<'_>,
    attempt: &Attempt,
    feedback: &Feedback,
    restart: &Restart,
) -> Advance {
    let Some(workload) = round.cluster.workload(&restart.workload) else {
        return Advance::default();
    };
    let machine = Machine {
        round,
        attempt,
        feedback,
        restart,
        workload,
    };
    machine.apply(machine.transition())
}

/// A change of a restart's state.
enum Transition {
    Stay,
    /// Record the baseline, and enter or stay in this step.
    Sampled(Baseline, Step),
    Enter(Step),
    /// Report the outcome, which determines the next step.
    Conclude(Outcome),
    /// End the restart without an Event.
    End,
}

/// A restart, with the inputs on which its next transition depends.
struct Machine<'a> {
    round: Round<'a>,
    attempt: &'a Attempt,
    feedback: &'a Feedback,
    restart: &'a Restart,
    workload: &'a ObservedWorkload,
}

// === impl Machine: the transitions ===

impl Machine<'_> {
    fn transition(&self) -> Transition {
        match self.restart.step {
            Step::Pending => self.pending(),
            Step::Starting => self.starting(),
            Step::Updating | Step::Verifying => self.updating(),
            Step::Restoring => self.restoring(),
            Step::RollingBack => self.rolling_back(),
        }
    }

    fn pending(&self) -> Transition {
        if !self.is_still_due() {
            return Transition::End;
        }
        let recorded = self.restart.baseline.as_ref();
        let mut samples = self.feedback.samples_of(&self.restart.workload);
        let latest = samples.find_map(|(_, sample)| sample).or(recorded);
        let must_wait = may_host_actors(latest) && self.is_other_actor_host_restarting();
        match latest {
            None if must_wait || self.age() <= SAMPLE_TOLERANCE => Transition::Stay,
            None => Transition::Enter(Step::Starting),
            // A waiting restart keeps its first baseline, so that the status does not change each round.
            Some(_) if must_wait && recorded.is_some() => Transition::Stay,
            Some(sample) if must_wait => Transition::Sampled(bounded(sample), Step::Pending),
            Some(sample) => Transition::Sampled(bounded(sample), Step::Starting),
        }
    }

    fn starting(&self) -> Transition {
        if self.has_annotation(Some(&self.restart.annotation)) || self.is_patch_accepted() {
            return Transition::Conclude(Outcome::Started {
                cause: self.restart.cause,
                has_baseline: self.restart.baseline.is_some(),
            });
        }
        if self.rejection().is_some() || self.has_given_up() {
            let error = self.patch_error();
            return Transition::Conclude(Outcome::Rejected { error });
        }
        if self.is_still_due() {
            Transition::Stay
        } else {
            Transition::End
        }
    }

    fn updating(&self) -> Transition {
        let annotation = Some(self.restart.annotation.as_str());
        if !self.has_annotation(annotation) {
            let may_propagate =
                self.restart.step == Step::Updating && self.age() < PROPAGATION_TIME;
            return if may_propagate {
                Transition::Stay
            } else {
                Transition::Conclude(Outcome::Reverted)
            };
        }
        let replacement = self.replacement(annotation);
        match self.restart.cause {
            Cause::Image => self.upgrading(&replacement),
            // These restarts bring no new image, so they have no health gates and no rollback.
            Cause::Abort | Cause::TrustAnchors => {
                if replacement.is_complete() {
                    let cause = self.restart.cause;
                    Transition::Conclude(Outcome::Replaced { cause })
                } else if replacement.is_overdue() {
                    Transition::Conclude(Outcome::Stalled)
                } else {
                    Transition::Stay
                }
            }
        }
    }

    fn upgrading(&self, replacement: &Replacement<'_>) -> Transition {
        let annotation = Some(self.restart.annotation.as_str());
        let is_aborted = self.attempt.direction(self.round) == Direction::Back
            && self.round.is_image_selected_by(annotation);
        // An autoscaler can remove all pods, which leaves nothing to verify.
        if is_aborted || self.workload.replicas == 0 {
            return Transition::Enter(Step::Restoring);
        }
        let tolerated_pods = if self.attempt.needs_canary(self.round) {
            0
        } else {
            small_share(self.workload.replicas as usize)
        };
        match Evidence::gather(replacement, self.feedback).verdict(tolerated_pods) {
            Some(outcome) => Transition::Conclude(outcome),
            None if replacement.is_complete() => Transition::Enter(Step::Verifying),
            None => Transition::Stay,
        }
    }

    fn restoring(&self) -> Transition {
        if self.is_restored() || self.is_patch_accepted() {
            Transition::Enter(Step::RollingBack)
        } else if self.has_given_up() {
            let error = self.patch_error();
            Transition::Conclude(Outcome::RollbackRejected { error })
        } else {
            Transition::Stay
        }
    }

    fn rolling_back(&self) -> Transition {
        let replacement = self.replacement(self.restart.previous_annotation.as_deref());
        if self.is_restored() && replacement.is_complete() {
            Transition::Conclude(Outcome::RolledBack)
        } else if replacement.is_overdue() {
            Transition::Conclude(Outcome::RollbackStalled)
        } else {
            Transition::Stay
        }
    }
}

// === impl Machine: the effects of a transition ===

impl Machine<'_> {
    fn apply(&self, transition: Transition) -> Advance {
        let (restart, outcome) = match transition {
            Transition::Stay => (Some(self.restart.clone()), None),
            Transition::Enter(step) => (Some(self.at(step)), None),
            Transition::Sampled(baseline, step) => {
                let restart = Restart {
                    baseline: Some(baseline),
                    ..self.at(step)
                };
                (Some(restart), None)
            }
            Transition::Conclude(outcome) => {
                (outcome.next_step().map(|step| self.at(step)), Some(outcome))
            }
            Transition::End => (None, None),
        };
        let actions = restart.as_ref().map(|next| self.actions(next.step));
        Advance {
            restart,
            outcome,
            actions: actions.unwrap_or_default(),
        }
    }

    /// Returns the restart at `step`. Its time in the step starts anew only if the step changes.
    fn at(&self, step: Step) -> Restart {
        let mut restart = self.restart.clone();
        if restart.step != step {
            restart.step = step;
            restart.since = Time(self.round.now);
        }
        restart
    }

    /// Returns the actions that are repeated in each round until the restart leaves the step `next`.
    fn actions(&self, next: Step) -> Vec<Action> {
        let restart = self.restart;
        let annotate = |value| vec![Action::annotate(&restart.workload, self.workload, value)];
        match next {
            Step::Starting => annotate(Some(restart.annotation.as_str())),
            Step::Restoring => annotate(restart.previous_annotation.as_deref()),
            Step::Updating if restart.rescue => self.stuck_pod_deletions(Some(&restart.annotation)),
            Step::RollingBack if restart.step == Step::RollingBack => {
                self.stuck_pod_deletions(restart.previous_annotation.as_deref())
            }
            Step::Pending | Step::Updating | Step::Verifying | Step::RollingBack => Vec::new(),
        }
    }

    /// Returns the deletions that let a StatefulSet proceed to the template with `annotation`. It
    /// does not replace a pod that is not ready (kubernetes/kubernetes#67250).
    fn stuck_pod_deletions(&self, annotation: Option<&str>) -> Vec<Action> {
        if self.workload.source != Source::StatefulSets || !self.has_annotation(annotation) {
            return Vec::new();
        }
        let owner = &self.restart.workload;
        let unready = self
            .round
            .cluster
            .pods_of(owner)
            .filter(|pod| pod.ready_since.is_none());
        // The admission policy forbids the deletion of a pod without the annotation.
        unready
            .filter(|pod| pod.annotation.is_some() && pod.annotation.as_deref() != annotation)
            .map(|pod| Action::DeletePod(NamespacedName::new(&owner.namespace, &pod.name)))
            .collect()
    }
}

// === impl Machine: the observations ===

impl<'a> Machine<'a> {
    /// Returns the time that the restart has spent in its step.
    fn age(&self) -> SignedDuration {
        self.round.age(self.restart.since.0)
    }

    /// Returns true if the restart would be chosen again now. Its window may have closed, for example.
    fn is_still_due(&self) -> bool {
        let owner = &self.restart.workload;
        let pods: Vec<_> = self.round.cluster.pods_of(owner).collect();
        let standing = Survey::new(self.round, self.attempt).standing(owner, &pods);
        matches!(standing, Some(Standing::Due(due)) if due.annotation == self.restart.annotation)
    }

    /// Returns true if the pods of another actor host in the namespace are being replaced. Each
    /// replaced host pauses the actor calls of the namespace.
    fn is_other_actor_host_restarting(&self) -> bool {
        let mut neighbors = self.attempt.restarts_in(&self.restart.workload.namespace);
        neighbors.any(|other| {
            !matches!(other.step, Step::Pending | Step::Verifying)
                && !self.round.is_slow(other)
                && may_host_actors(other.baseline.as_ref())
        })
    }

    fn has_annotation(&self, annotation: Option<&str>) -> bool {
        self.workload.annotation.as_deref() == annotation
    }

    fn is_restored(&self) -> bool {
        self.has_annotation(self.restart.previous_annotation.as_deref())
    }

    fn replacement(&self, annotation: Option<&'a str>) -> Replacement<'a> {
        let owner = &self.restart.workload;
        Replacement {
            round: self.round,
            restart: self.restart,
            workload: self.workload,
            pods: self.round.cluster.pods_with(owner, annotation).collect(),
        }
    }

    fn is_patch_accepted(&self) -> bool {
        let result = self.feedback.annotations.get(&self.restart.workload);
        result.is_some_and(Result::is_ok)
    }

    /// Returns the API server's message if it has rejected the patch of the last round.
    fn rejection(&self) -> Option<&str> {
        let result = self.feedback.annotations.get(&self.restart.workload)?;
        Some(&result.as_ref().err()?.0)
    }

    fn patch_error(&self) -> String {
        self.rejection().unwrap_or(NO_RESULT).to_owned()
    }

    /// Returns true if the patch has failed for too long. A new controller process tries at least once.
    fn has_given_up(&self) -> bool {
        self.feedback.has_acted && self.age() > self.round.settings.progress_deadline
    }
}

/// Returns true if an app hosts actors, or if that is unknown because it has no baseline.
fn may_host_actors(baseline: Option<&Baseline>) -> bool {
    baseline.is_none_or(|baseline| baseline.hosts_actors)
}

/// Returns a sample without the features that exceed [`MAX_FEATURE_BYTES`].
fn bounded(sample: &Baseline) -> Baseline {
    let mut baseline = sample.clone();
    let mut bytes = 0;
    baseline.features.retain(|feature| {
        bytes += feature.len();
        bytes <= MAX_FEATURE_BYTES
    });
    baseline
}
