//! Describes the result of a round in the status of the `SidecarRollout`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use trilby_crds::sidecar_rollout::{Counts, Phase, SidecarRolloutStatus, WorkloadNote};
use trilby_diagnostics::Reason;

use crate::{
    attempt::{Attempt, Direction},
    census::Census,
    decision::Notice,
    obstacle::Obstacle,
    round::Round,
};

/// Maximum number of workloads in `status.held`.
const MAX_HELD: usize = 100;
/// The phases that have a condition of the same name.
const CONDITIONS: [Phase; 3] = [Phase::Complete, Phase::Progressing, Phase::Halted];

/// The results of a round's steps, from which the status follows.
pub(crate) struct Report<'a> {
    pub(crate) round: Round<'a>,
    pub(crate) attempt: &'a Attempt,
    pub(crate) census: &'a Census<'a>,
    pub(crate) obstacle: Option<&'a Obstacle>,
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
        let (phase, message) = self.phase(held.first());
        SidecarRolloutStatus {
            conditions: self.conditions(phase, &message, &previous.conditions, generation),
            phase,
            message,
            image: round.image().to_owned(),
            default_image: self.default_image().to_owned(),
            attempt: round.spec.attempt,
            wave: attempt.wave,
            verified: attempt.verified,
            workloads: self.census.counts(),
            restarts: attempt.restarts.clone(),
            failure: attempt.failure.clone(),
            held,
            excluded: attempt.excluded.clone(),
            max_wave_size: round.settings.max_wave_size.into(),
            default_window: round.settings.default_window.to_string(),
            control_plane_revision: round.settings.control_plane_revision.clone(),
        }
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
        if attempt.direction(round) == Direction::Back {
            let goal = format!("updated workloads return to {}", self.default_image());
            return match self.restarting() {
                Some(restarting) => (Phase::Aborted, format!("{goal}; {restarting}")),
                None => (Phase::Aborted, goal),
            };
        }
        if let Some(failure) = &attempt.failure {
            return (Phase::Halted, describe(failure));
        }
        if round.spec.paused {
            let advice = "run `trilby rollout resume` to continue";
            return (Phase::Paused, advice.to_owned());
        }
        if let Some(restarting) = self.restarting() {
            return (Phase::Progressing, restarting);
        }
        let is_complete = self.census.is_complete(attempt);
        // `Complete` must not be reported before the injector can know the new default.
        if is_complete && round.is_image_default() && round.are_images_published() {
            return (Phase::Complete, completion(self.census.counts()));
        }
        if let Some(obstacle) = self.obstacle {
            return (Phase::Progressing, obstacle.message());
        }
        match first_held {
            Some(note) if !is_complete => (Phase::Waiting, describe(note)),
            _ => (Phase::Progressing, "making the image the default".into()),
        }
    }

    fn restarting(&self) -> Option<String> {
        match &self.attempt.restarts[..] {
            [] => None,
            [only] => Some(format!("restarting {}", only.workload)),
            all => Some(format!("restarting {} workloads", all.len())),
        }
    }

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
        let condition = |of_phase: Phase| {
            let type_ = of_phase.to_string();
            let status = if of_phase == phase { "True" } else { "False" };
            let unchanged = previous
                .iter()
                .find(|earlier| earlier.type_ == type_ && earlier.status == status);
            Condition {
                last_transition_time: unchanged.map_or(Time(self.round.now), |earlier| {
                    earlier.last_transition_time.clone()
                }),
                type_,
                status: status.to_owned(),
                reason: reason.to_owned(),
                message: message.to_owned(),
                observed_generation: generation,
            }
        };
        CONDITIONS.map(condition).into()
    }
}

/// Returns the Event for a change of the phase. A rollout alternates between `Waiting` and
/// `Progressing`, so these phases have no Event.
pub(crate) fn phase_notice(previous: Phase, status: &SidecarRolloutStatus) -> Option<Notice> {
    let is_routine = matches!(status.phase, Phase::Waiting | Phase::Progressing);
    (status.phase != previous && !is_routine).then(|| Notice {
        workload: None,
        reason: reason_of(status.phase),
        message: status.message.clone(),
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
