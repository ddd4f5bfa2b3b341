//! One round of the rollout controller.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use trilby_crds::sidecar_rollout::{
    Restart, SidecarRolloutSpec, SidecarRolloutStatus, Step, WorkloadRef,
};
use trilby_model::rollout::Images;

use crate::{
    Action, Cluster, Decision, Feedback, Notice, Settings,
    hold::{Hold, note},
    summary::Summary,
    survey::{Direction, Standing, Survey, selects},
    wave,
};

/// Interval between rounds while workloads restart.
const ACTIVE_INTERVAL: SignedDuration = SignedDuration::from_secs(2);
/// Interval between rounds while workloads wait for their window. Such a round sends no request.
const WINDOW_INTERVAL: SignedDuration = SignedDuration::from_secs(30);
/// Time for which a replaced pod of the control plane may still respond. An injector from before
/// rollouts were enabled would give the canary the old image.
const SETTLE_TIME: SignedDuration = SignedDuration::from_secs(15);
/// Number of excluded workloads at which the rollout halts. It bounds the size of the status.
const MAX_EXCLUDED: usize = 500;
/// Reason for which a workload is excluded after another client has reverted its annotation.
pub(crate) const REVERTED: &str = "AnnotationReverted";

/// The inputs and the growing outputs of one round.
pub(crate) struct Round<'a> {
    pub(crate) cluster: &'a Cluster,
    pub(crate) settings: &'a Settings,
    pub(crate) spec: &'a SidecarRolloutSpec,
    pub(crate) feedback: &'a Feedback,
    pub(crate) now: Timestamp,
    /// The images that pods can get once this round's actions have run.
    pub(crate) images: Images,
    pub(crate) status: SidecarRolloutStatus,
    pub(crate) actions: Vec<Action>,
    pub(crate) notices: Vec<Notice>,
}

impl Round<'_> {
    /// Starts over with a canary if the image or `spec.attempt` has changed. Returns true if so.
    pub(crate) fn begin_attempt(&mut self) -> bool {
        let image = self.settings.image.clone().unwrap_or_default();
        // The status of a completed rollout remains while rollouts are disabled.
        let is_stale =
            !image.is_empty() && self.status.default_image == image && !self.is_default();
        let is_new =
            is_stale || (&self.status.image, self.status.attempt) != (&image, self.spec.attempt);
        if is_new {
            self.status = SidecarRolloutStatus {
                image,
                attempt: self.spec.attempt,
                restarts: std::mem::take(&mut self.status.restarts),
                ..SidecarRolloutStatus::default()
            };
        }
        is_new
    }

    pub(crate) fn direction(&self) -> Direction {
        let image = &self.status.image;
        if self.spec.aborted_image.as_ref() == Some(image) && !self.is_default() {
            Direction::Back
        } else if self.spec.paused || self.status.failure.is_some() {
            Direction::Stopped
        } else {
            Direction::Forward
        }
    }

    /// Returns true if all new pods get the image that is being rolled out.
    pub(crate) fn is_default(&self) -> bool {
        self.images.default_image() == self.settings.image.as_deref()
    }

    pub(crate) fn survey(&self) -> Survey<'_> {
        Survey {
            cluster: self.cluster,
            settings: self.settings,
            images: &self.images,
            direction: self.direction(),
            excluded: &self.status.excluded,
            now: self.now,
        }
    }

    /// Excludes the updated workloads that no longer select the new image. Restarting them again
    /// would start an endless fight with the client that reverts the annotation.
    pub(crate) fn detect_reverts(&mut self, reached: &BTreeSet<WorkloadRef>) {
        if self.direction() == Direction::Back || self.is_default() {
            return;
        }
        for owner in reached {
            let workload = self.cluster.workload(owner);
            if workload.is_some_and(|workload| {
                !selects(workload.annotation.as_deref(), &self.status.image)
            }) {
                self.exclude_reverted(owner);
            }
        }
    }

    pub(crate) fn advance_restarts(&mut self) {
        let mut restarts = std::mem::take(&mut self.status.restarts);
        for _ in 0..restarts.len() {
            let restart = restarts.remove(0);
            let advanced = self.advance(restart, &restarts);
            restarts.extend(advanced);
        }
        self.status.restarts = restarts;
    }

    /// Starts the next wave if the last one is over. Returns the state of all workloads, and the
    /// workloads that have completed their move to the new image.
    pub(crate) fn survey_and_start_wave(&mut self) -> (Summary, BTreeSet<WorkloadRef>) {
        let survey = self.survey();
        let mut summary = Summary::new(self.obstacle());
        let mut due = Vec::new();
        let mut reached = BTreeSet::new();
        let mut still_excluded = BTreeSet::new();
        for (owner, standing) in survey.all() {
            let is_restarting = self
                .status
                .restarts
                .iter()
                .any(|restart| restart.workload == owner);
            summary.add(&owner, &standing, is_restarting);
            let annotation = self
                .cluster
                .workload(&owner)
                .and_then(|workload| workload.annotation.as_deref());
            match standing {
                _ if is_restarting => _ = still_excluded.insert(owner),
                Standing::Updated if selects(annotation, &self.status.image) => {
                    reached.insert(owner);
                }
                Standing::Held(_) => _ = still_excluded.insert(owner),
                Standing::Due(restart) => due.push((owner, restart)),
                Standing::Updated | Standing::Outdated => {}
            }
        }
        let may_start = self.status.restarts.is_empty() && summary.obstacle.is_none();
        let wave = if may_start {
            wave::take(survey, &mut due, self.wave_size())
        } else {
            Vec::new()
        };
        let restarts: Vec<_> = wave
            .into_iter()
            .map(|(workload, due)| Restart {
                workload,
                cause: due.cause,
                step: Step::Pending,
                since: Time(self.now),
                annotation: due.annotation,
                previous_annotation: due.workload.annotation.as_ref().map(ToString::to_string),
                baseline: None,
            })
            .collect();
        self.status.wave += i32::from(!restarts.is_empty());
        self.status.restarts.extend(restarts);
        // Right after a revert, the pods still run the new image.
        self.status.excluded.retain(|note| {
            still_excluded.contains(&note.workload)
                || note.reason == REVERTED && self.cluster.workload(&note.workload).is_some()
        });
        (summary, reached)
    }

    fn wave_size(&self) -> usize {
        let max = self.settings.max_wave_size;
        let needs_canary = self.settings.image.is_some() && self.direction() == Direction::Forward;
        let verified = usize::try_from(self.status.verified).unwrap_or_default();
        if needs_canary {
            wave::size(verified, max)
        } else {
            max.into()
        }
    }

    /// Returns the reason why no wave can start now. A control plane that is being upgraded would
    /// fail the health gates.
    fn obstacle(&self) -> Option<String> {
        let mut services = self.cluster.control_plane(&self.settings.namespace);
        // The controller itself is not ready before its first round.
        let unready = services
            .find(|(name, service)| service.unrest.is_some() && *name != "dapr-sidecar-rollouts");
        if let Some((name, _)) = unready {
            return Some(format!(
                "waiting for {name} of the control plane to become ready"
            ));
        }
        if self.is_settling() {
            return Some("waiting for the old pods of the control plane to exit".to_owned());
        }
        match self.cluster.images() {
            _ if self.settings.image.is_none() => None,
            None => Some(
                "ConfigMap dapr-sidecar-images is missing; run `helm upgrade` to restore it"
                    .to_owned(),
            ),
            Some(images) if images.0.is_empty() => Some(format!(
                "filling ConfigMap dapr-sidecar-images; if this persists, set global.sidecarRollouts.previousImage to {}",
                self.images.default_image().unwrap_or_default()
            )),
            Some(images) => {
                (*images != self.images).then(|| "publishing the image to the injector".to_owned())
            }
        }
    }

    fn is_settling(&self) -> bool {
        let services = self.cluster.control_plane(&self.settings.namespace);
        let mut changes = services.filter_map(|(_, service)| service.changed);
        changes.any(|time| self.now.duration_since(time).abs() < SETTLE_TIME)
    }

    pub(crate) fn finish(
        mut self,
        summary: &Summary,
        previous: &SidecarRolloutStatus,
        generation: Option<i64>,
    ) -> Decision {
        let is_complete =
            self.direction() == Direction::Forward && summary.is_complete(self.status.verified);
        if let Some(image) = self
            .settings
            .image
            .as_ref()
            .filter(|_| is_complete && summary.obstacle.is_none())
        {
            self.images = Images::only(image);
        }
        if self.settings.image.is_some()
            && self
                .cluster
                .images()
                .is_some_and(|images| *images != self.images)
        {
            self.actions.push(Action::WriteImages(self.images.clone()));
        }
        self.report(summary, previous, generation);
        let waits_for_window = summary
            .holds()
            .any(|hold| matches!(hold, Hold::OutsideWindow(_)));
        let next_round = if self.status.restarts.is_empty() && !self.is_settling() {
            waits_for_window.then_some(WINDOW_INTERVAL)
        } else {
            Some(ACTIVE_INTERVAL)
        };
        Decision {
            status: self.status,
            actions: self.actions,
            notices: self.notices,
            next_round,
        }
    }

    pub(crate) fn exclude(&mut self, owner: &WorkloadRef, reason: &'static str, message: &str) {
        if self
            .status
            .excluded
            .iter()
            .any(|note| note.workload == *owner)
        {
            return;
        }
        self.warn(owner, reason, message);
        if self.status.excluded.len() < MAX_EXCLUDED {
            self.status.excluded.push(note(owner, reason, message));
        } else {
            let message =
                format!("the restarts of more than {MAX_EXCLUDED} workloads did not work");
            self.status
                .failure
                .get_or_insert(note(owner, "TooManyExcluded", &message));
        }
    }

    pub(crate) fn inform(&mut self, owner: &WorkloadRef, reason: &'static str, message: &str) {
        self.notify(owner, false, reason, message);
    }

    pub(crate) fn warn(&mut self, owner: &WorkloadRef, reason: &'static str, message: &str) {
        self.notify(owner, true, reason, message);
    }

    /// Publishes an Event on the workload, for its owners, and on the rollout, for administrators.
    fn notify(
        &mut self,
        owner: &WorkloadRef,
        is_warning: bool,
        reason: &'static str,
        message: &str,
    ) {
        let Some(workload) = self.cluster.workload(owner) else {
            return;
        };
        let reference = workload.source.resource_type().object_ref(
            &owner.namespace,
            &owner.name,
            &workload.uid,
        );
        let notices = [
            (Some(reference), message.to_owned()),
            (None, format!("{owner}: {message}")),
        ];
        self.notices
            .extend(notices.map(|(workload, message)| Notice {
                workload,
                is_warning,
                reason,
                message,
            }));
    }
}
