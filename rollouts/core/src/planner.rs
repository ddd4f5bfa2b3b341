//! The entry point of the rollout controller's decisions.

use jiff::{SignedDuration, Timestamp, Unit};
use trilby_crds::sidecar_rollout::{SidecarRollout, SidecarRolloutStatus, WorkloadRef};

use crate::{
    attempt::Attempt,
    census::Census,
    cluster::Cluster,
    decision::{Action, Decision, Feedback},
    images,
    obstacle::{Obstacle, is_settling},
    round::Round,
    settings::Settings,
    slots,
    status::{Report, status_notices},
    supervision::{Supervised, advance_restarts, exclude_reverted},
};

/// Interval between rounds while workloads restart.
const ACTIVE_INTERVAL: SignedDuration = SignedDuration::from_secs(2);
/// Interval between rounds while workloads wait for their window. Such a round sends no request.
const WINDOW_INTERVAL: SignedDuration = SignedDuration::from_secs(30);

/// Decides the rounds of a rollout.
#[derive(Debug)]
pub struct Planner {
    settings: Settings,
    /// The workloads that selected the new image in the last round, to detect a reverted annotation.
    reached: Vec<WorkloadRef>,
}

impl Planner {
    /// Creates a planner without memory of earlier rounds.
    pub const fn new(settings: Settings) -> Self {
        Self {
            settings,
            reached: Vec::new(),
        }
    }

    /// Decides one round.
    pub fn decide(
        &mut self,
        cluster: &Cluster,
        rollout: &SidecarRollout,
        feedback: &Feedback,
        now: Timestamp,
    ) -> Decision {
        let previous = rollout.status.clone().unwrap_or_default();
        let round = Round {
            cluster,
            settings: &self.settings,
            spec: &rollout.spec,
            images: &images::desired(cluster, &self.settings, &previous),
            // The API server stores times in whole seconds.
            now: now.round(Unit::Second).unwrap_or(now),
        };
        let Supervised {
            attempt,
            mut actions,
            mut notices,
        } = self.supervise(round, &previous, feedback);

        let census = Census::take(round, &attempt);
        let obstacle = Obstacle::find(round);
        let attempt = match obstacle {
            None => slots::fill(round, attempt, &census),
            Some(_) => attempt,
        };
        let mut attempt = attempt.halted_without_canary(round, &census);
        attempt
            .excluded
            .retain(|exclusion| census.needs_exclusion(cluster, exclusion));

        let is_complete = obstacle.is_none() && census.is_complete(round, &attempt);
        if is_complete {
            attempt = attempt.at_rest(round);
        }
        let round = Round {
            images: &images::next(round, &attempt, &census, is_complete),
            ..round
        };
        actions.extend(publication(round));

        let report = Report {
            round,
            attempt: &attempt,
            census: &census,
            obstacle: obstacle.as_ref(),
            images_error: feedback.images_error.as_ref(),
        };
        let status = report.status(&previous, rollout.metadata.generation);
        notices.extend(status_notices(&previous, &status));
        let next_round = next_round(round, &attempt, &census);
        self.reached = census.into_reached(round);
        Decision {
            status,
            actions,
            notices,
            next_round,
        }
    }

    /// Resumes or begins an attempt, and follows up on the restarts of earlier rounds.
    fn supervise(
        &self,
        round: Round<'_>,
        previous: &SidecarRolloutStatus,
        feedback: &Feedback,
    ) -> Supervised {
        let (attempt, mut notices) = match Attempt::resume(round, previous) {
            Some(attempt) => exclude_reverted(round, attempt, &self.reached),
            None => (Attempt::begin(round, previous), Vec::new()),
        };
        let advanced = advance_restarts(round, attempt, feedback);
        notices.extend(advanced.notices);
        Supervised {
            notices,
            ..advanced
        }
    }
}

/// Returns the action that creates or updates the `ConfigMap` with the images.
fn publication(round: Round<'_>) -> Option<Action> {
    (!round.are_images_published()).then(|| Action::WriteImages(round.images.clone()))
}

fn next_round(round: Round<'_>, attempt: &Attempt, census: &Census<'_>) -> Option<SignedDuration> {
    if !attempt.restarts.is_empty() || is_settling(round) {
        Some(ACTIVE_INTERVAL)
    } else {
        census.waits_for_window().then_some(WINDOW_INTERVAL)
    }
}
