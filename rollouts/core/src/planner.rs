//! The entry point of the rollout controller's decisions.

use std::collections::BTreeSet;

use jiff::{Timestamp, Unit};
use trilby_crds::sidecar_rollout::{
    Cause, SidecarRollout, SidecarRolloutStatus, Step, WorkloadRef,
};
use trilby_model::rollout::Images;

use crate::{Cluster, Decision, Feedback, SampleRequest, Settings, round::Round};

/// Maximum number of new pods of a workload that are sampled.
const MAX_SAMPLES: usize = 3;

/// Decides the rounds of a rollout.
#[derive(Debug)]
pub struct Planner {
    settings: Settings,
    /// The workloads that selected the new image in the last round, to detect a reverted annotation.
    reached: BTreeSet<WorkloadRef>,
}

impl Planner {
    /// Creates a planner without memory of earlier rounds.
    pub const fn new(settings: Settings) -> Self {
        Self {
            settings,
            reached: BTreeSet::new(),
        }
    }

    /// Returns the sidecars whose state the next round needs.
    pub fn sample_requests(cluster: &Cluster, status: &SidecarRolloutStatus) -> Vec<SampleRequest> {
        // The clients of API keys control the error rate and the size of the metadata, and could
        // thereby halt the rollout of all namespaces.
        let restarts = status.restarts.iter().filter(|restart| {
            let workload = cluster.workload(&restart.workload);
            workload.is_none_or(|workload| !workload.has_api_keys)
        });
        let requests = restarts.flat_map(|restart| {
            let (annotation, limit) = match restart.step {
                Step::Pending => (restart.previous_annotation.as_deref(), 1),
                Step::Updating | Step::Verifying
                    if restart.cause == Cause::Image && restart.baseline.is_some() =>
                {
                    (Some(restart.annotation.as_str()), MAX_SAMPLES)
                }
                _ => (None, 0),
            };
            let pods = cluster
                .pods_of(&restart.workload)
                .filter(move |pod| pod.annotation.as_deref() == annotation);
            pods.filter_map(|pod| SampleRequest::new(&restart.workload, pod))
                .take(limit)
        });
        requests.collect()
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
        let mut round = Round {
            cluster,
            settings: &self.settings,
            spec: &rollout.spec,
            feedback,
            // The API server stores times in whole seconds.
            now: now.round(Unit::Second).unwrap_or(now),
            images: desired_images(cluster, &self.settings, &previous),
            status: previous.clone(),
            actions: Vec::new(),
            notices: Vec::new(),
        };
        if round.begin_attempt() {
            self.reached.clear();
        }
        round.detect_reverts(&self.reached);
        round.advance_restarts();
        let (summary, reached) = round.survey_and_start_wave();
        self.reached = reached;
        round.finish(&summary, &previous, rollout.metadata.generation)
    }
}

/// Returns the current images, completed by the default image and the image to roll out.
fn desired_images(cluster: &Cluster, settings: &Settings, status: &SidecarRolloutStatus) -> Images {
    let Some(image) = &settings.image else {
        return Images::default();
    };
    let known = cluster
        .images()
        .filter(|images| images.default_image().is_some());
    // If the ConfigMap is emptied during a rollout, its image must not become the default.
    let remembered =
        Some(&status.default_image).filter(|default| status.image == *image && *default != image);
    let initial = || {
        Images::only(
            remembered
                .or(settings.previous_image.as_ref())
                .unwrap_or(image),
        )
    };
    known.cloned().unwrap_or_else(initial).with(image)
}
