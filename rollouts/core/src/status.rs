//! Describes a round in the status of the `SidecarRollout`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use trilby_crds::sidecar_rollout::{Counts, Phase, SidecarRolloutStatus};

use crate::{Notice, round::Round, summary::Summary, survey::Direction};

/// Maximum number of workloads in `status.held`.
const MAX_HELD: usize = 100;

impl Round<'_> {
    /// Completes the status, and announces a change of the phase.
    pub(crate) fn report(
        &mut self,
        summary: &Summary,
        previous: &SidecarRolloutStatus,
        generation: Option<i64>,
    ) {
        let mut held: Vec<_> = summary.held.iter().collect();
        held.sort_by_key(|(_, hold)| hold.effect());
        self.status.held = held
            .iter()
            .take(MAX_HELD)
            .map(|(owner, hold)| hold.note(owner))
            .collect();
        self.status.workloads = summary.counts;
        self.status.default_image = self.images.default_image().unwrap_or_default().to_owned();
        self.status.max_wave_size = self.settings.max_wave_size.into();
        self.status.default_window = self.settings.default_window.to_string();
        self.status
            .control_plane_revision
            .clone_from(&self.settings.control_plane_revision);
        (self.status.phase, self.status.message) = self.phase(summary);
        self.status.conditions = self.conditions(previous, generation);
        let reason = match self.status.phase {
            phase if phase == previous.phase => return,
            Phase::Halted => "RolloutHalted",
            Phase::Complete => "RolloutComplete",
            Phase::Paused => "RolloutPaused",
            Phase::Aborted => "RolloutAborted",
            Phase::Waiting | Phase::Progressing => return,
        };
        let is_warning = self.status.phase == Phase::Halted;
        let message = self.status.message.clone();
        self.notices.push(Notice {
            workload: None,
            is_warning,
            reason,
            message,
        });
    }

    fn phase(&self, summary: &Summary) -> (Phase, String) {
        let status = &self.status;
        let restarting = match &status.restarts[..] {
            [] => None,
            [only] => Some(format!("restarting {}", only.workload)),
            all => Some(format!("restarting {} workloads", all.len())),
        };
        if self.direction() == Direction::Back {
            let message = format!("updated workloads return to {}", status.default_image);
            return (
                Phase::Aborted,
                restarting.map_or(message.clone(), |restarting| {
                    format!("{message}; {restarting}")
                }),
            );
        }
        if let Some(failure) = &status.failure {
            return (
                Phase::Halted,
                format!("{}: {}", failure.workload, failure.message),
            );
        }
        if self.spec.paused {
            return (
                Phase::Paused,
                "run `trilby rollout resume` to continue".to_owned(),
            );
        }
        if let Some(restarting) = restarting {
            return (Phase::Progressing, restarting);
        }
        // `Complete` must not be reported before the injector can know the new default.
        let is_published =
            self.settings.image.is_none() || self.cluster.images() == Some(&self.images);
        if summary.is_complete(status.verified) && self.is_default() && is_published {
            return (Phase::Complete, completion(summary.counts));
        }
        let first_held = status
            .held
            .first()
            .filter(|_| !summary.is_complete(status.verified));
        match (&summary.obstacle, first_held) {
            (Some(obstacle), _) => (Phase::Progressing, obstacle.clone()),
            (None, Some(note)) => (
                Phase::Waiting,
                format!("{}: {}", note.workload, note.message),
            ),
            (None, None) => (
                Phase::Progressing,
                "making the image the default".to_owned(),
            ),
        }
    }

    fn conditions(
        &self,
        previous: &SidecarRolloutStatus,
        generation: Option<i64>,
    ) -> Vec<Condition> {
        let status = &self.status;
        let condition = |phase: Phase| {
            let type_ = phase.to_string();
            let value = if status.phase == phase {
                "True"
            } else {
                "False"
            };
            let mut earlier = previous.conditions.iter();
            let unchanged =
                earlier.find(|earlier| earlier.type_ == type_ && earlier.status == value);
            let failure = status
                .failure
                .as_ref()
                .filter(|_| status.phase == Phase::Halted);
            Condition {
                last_transition_time: unchanged.map_or(Time(self.now), |earlier| {
                    earlier.last_transition_time.clone()
                }),
                type_,
                status: value.to_owned(),
                reason: failure.map_or_else(
                    || status.phase.to_string(),
                    |failure| failure.reason.clone(),
                ),
                message: status.message.clone(),
                observed_generation: generation,
            }
        };
        [Phase::Complete, Phase::Progressing, Phase::Halted]
            .map(condition)
            .into()
    }
}

fn completion(counts: Counts) -> String {
    match counts.remaining + counts.skipped {
        0 => "all workloads are up to date".to_owned(),
        held => format!("outdated workloads that were not restarted: {held}"),
    }
}
