//! Describes the result of a round in the status of the `SidecarRollout`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use trilby_crds::sidecar_rollout::{Counts, Phase, SidecarRolloutStatus, WorkloadNote};
use trilby_diagnostics::Reason;
use trilby_model::rollout::IMAGES_CONFIG_MAP;

use crate::{
    attempt::{Attempt, Direction, stops_every_cause},
    census::Census,
    decision::{Notice, Rejection},
    obstacle::Obstacle,
    round::Round,
};

/// Maximum number of workloads in `status.held`.
const MAX_HELD: usize = 100;
const NO_CANARY: &str = "no workload can be the canary, so new pods keep the default image; let one \
    workload restart, deploy one that can, or set global.sidecarRollouts.enabled=false to use the \
    image without a test";

/// The results of a round's steps, from which the status follows.
pub(crate) struct Report<'a> {
    pub(crate) round: Round<'a>,
    pub(crate) attempt: &'a Attempt,
    pub(crate) census: &'a Census<'a>,
    pub(crate) obstacle: Option<&'a Obstacle>,
    /// The reason why the last round could not write the images.
    pub(crate) images_error: Option<&'a Rejection>,
}

impl Report<'_> {
    /// Returns the status that follows `previous`. `generation` is that of the `SidecarRollout`.
    pub(crate) fn status(
        &self,
        previous: &SidecarRolloutStatus,
        generation: Option<i64>,
    ) -> SidecarRolloutStatus {
        let Self { round, attempt, .. } = self;
        let held = self.held();
        let workloads = self.census.counts();
        let (phase, mut message) = self.phase(held.first());
        if let Some(warning) = expiry_warning(workloads) {
            message = format!("{warning}; {message}");
        }
        if let Some(warning) = self.images_warning() {
            message = format!("{warning}; {message}");
        }
        SidecarRolloutStatus {
            observed_generation: generation,
            conditions: self.conditions(phase, &message, &previous.conditions, generation),
            phase,
            message,
            image: round.image().to_owned(),
            default_image: self.default_image().to_owned(),
            previous_default_image: attempt.previous_default.clone(),
            trust_anchors: round.cluster.anchors().map(str::to_owned),
            attempt: round.spec.attempt,
            verified: attempt.verified,
            succeeded: attempt.succeeded,
            last_namespace: attempt.last_namespace.clone(),
            workloads,
            restarts: attempt.restarts.clone(),
            recent_failures: attempt.recent_failures.clone(),
            failure: attempt.failure.clone(),
            held,
            excluded: attempt.excluded.clone(),
            default_window: round.settings.default_window.to_string(),
            control_plane_revision: round.settings.control_plane_revision.clone(),
        }
    }

    /// Describes a failed write of the images. It matters in every phase, because the injector
    /// falls back to the image of the Helm release.
    fn images_warning(&self) -> Option<String> {
        let Rejection(error) = self.images_error?;
        if self.round.are_images_published() {
            return None;
        }
        let failure = format!("failed to write ConfigMap {IMAGES_CONFIG_MAP}: {error}");
        let images = self.round.cluster.images();
        if images.is_some_and(|images| images.default_image().is_some()) {
            return Some(failure);
        }
        Some(format!(
            "{failure}; new pods can get {} without a test, so restore the ConfigMap, or set \
             global.sidecarRollouts.previousImage to {}",
            self.round.image(),
            self.default_image()
        ))
    }

    fn default_image(&self) -> &str {
        self.round.images.default_image().unwrap_or_default()
    }

    /// Lists the held workloads. Those for which the rollout waits come first.
    fn held(&self) -> Vec<WorkloadNote> {
        let mut held: Vec<_> = self.census.held.iter().collect();
        held.sort_by_key(|(_, hold)| hold.effect());
        let listed = held.into_iter().take(MAX_HELD);
        listed.map(|(owner, hold)| hold.note(owner)).collect()
    }

    /// Returns the phase and its explanation.
    fn phase(&self, first_held: Option<&WorkloadNote>) -> (Phase, String) {
        let Self { round, attempt, .. } = *self;
        let is_aborted = attempt.direction(round) == Direction::Back;
        if let Some(failure) = &attempt.failure
            && (!is_aborted || stops_every_cause(failure))
        {
            return (Phase::Halted, self.describe_halt(failure));
        }
        if round.spec.paused {
            let advice = "run `trilby rollout resume` to continue";
            return (Phase::Paused, advice.to_owned());
        }
        if is_aborted {
            let goal = format!("updated workloads return to {}", self.default_image());
            return match self.restarting() {
                Some(restarting) => (Phase::Aborted, format!("{goal}; {restarting}")),
                None => (Phase::Aborted, goal),
            };
        }
        if let Some(restarting) = self.restarting() {
            return (Phase::Progressing, restarting);
        }
        let is_complete = self.census.is_complete(round, attempt);
        // `Complete` must not be reported before the injector can know the new default.
        if is_complete && round.is_image_default() && round.are_images_published() {
            return (Phase::Complete, completion(self.census.counts()));
        }
        if let Some(obstacle) = self.obstacle {
            return (Phase::Progressing, obstacle.message());
        }
        match first_held {
            Some(note) if self.census.lacks_canary(round, attempt) => {
                (Phase::Waiting, format!("{NO_CANARY}; {}", describe(note)))
            }
            Some(note) if !is_complete => (Phase::Waiting, describe(note)),
            _ => (Phase::Progressing, "making the image the default".into()),
        }
    }

    fn describe_halt(&self, failure: &WorkloadNote) -> String {
        match self.attempt.recent_failures.len() {
            0 | 1 => describe(failure),
            count => format!(
                "{}; restarts failed in {count} namespaces",
                describe(failure)
            ),
        }
    }

    fn restarting(&self) -> Option<String> {
        match &self.attempt.restarts[..] {
            [] => None,
            [only] => Some(format!("restarting {}", only.workload)),
            all => Some(format!("restarting {} workloads", all.len())),
        }
    }

    /// Returns the conditions. A GitOps tool waits while `Ready` is false or `Reconciling` is true,
    /// and a rollout can take days. Only a halt, which needs a user, therefore affects its health.
    fn conditions(
        &self,
        phase: Phase,
        message: &str,
        previous: &[Condition],
        generation: Option<i64>,
    ) -> Vec<Condition> {
        let reason = match &self.attempt.failure {
            Some(failure) if phase == Phase::Halted => &failure.reason,
            _ => reason_of(phase).name(),
        };
        let condition = |(type_, is_true): (&str, bool)| {
            let status = if is_true { "True" } else { "False" };
            let unchanged = previous
                .iter()
                .find(|earlier| earlier.type_ == type_ && earlier.status == status);
            Condition {
                last_transition_time: unchanged.map_or(Time(self.round.now), |earlier| {
                    earlier.last_transition_time.clone()
                }),
                type_: type_.to_owned(),
                status: status.to_owned(),
                reason: reason.to_owned(),
                message: message.to_owned(),
                observed_generation: generation,
            }
        };
        let conditions = [
            ("Ready", phase != Phase::Halted),
            ("Stalled", phase == Phase::Halted),
            ("Complete", phase == Phase::Complete),
        ];
        conditions.map(condition).into()
    }
}

/// Returns the Events for a change of the status. A rollout alternates between `Waiting` and
/// `Progressing`, so these phases have no Event.
pub(crate) fn status_notices(
    previous: &SidecarRolloutStatus,
    status: &SidecarRolloutStatus,
) -> impl Iterator<Item = Notice> {
    let is_routine = matches!(status.phase, Phase::Waiting | Phase::Progressing);
    let phase = (status.phase != previous.phase && !is_routine).then(|| reason_of(status.phase));
    let is_newly_expiring = previous.workloads.expiring == 0 && status.workloads.expiring > 0;
    let expiry = is_newly_expiring.then_some(Reason::TrustAnchorsExpiring);
    phase.into_iter().chain(expiry).map(|reason| Notice {
        workload: None,
        reason,
        message: status.message.clone(),
    })
}

fn expiry_warning(counts: Counts) -> Option<String> {
    (counts.expiring > 0).then(|| {
        format!(
            "workloads whose root certificates will expire unless you resume the rollout: {}",
            counts.expiring
        )
    })
}

const fn reason_of(phase: Phase) -> Reason {
    match phase {
        Phase::Waiting => Reason::SidecarRolloutWaiting,
        Phase::Progressing => Reason::SidecarRolloutProgressing,
        Phase::Paused => Reason::SidecarRolloutPaused,
        Phase::Halted => Reason::SidecarRolloutHalted,
        Phase::Aborted => Reason::SidecarRolloutAborted,
        Phase::Complete => Reason::SidecarRolloutComplete,
    }
}

fn describe(note: &WorkloadNote) -> String {
    format!("{}: {}", note.workload, note.message)
}

fn completion(counts: Counts) -> String {
    match counts.remaining + counts.skipped {
        0 => "all workloads are up to date".to_owned(),
        held => format!("outdated workloads that were not restarted: {held}"),
    }
}
