//! The data that the core and the shell exchange in each round.

use std::collections::BTreeMap;

use jiff::SignedDuration;
use k8s_openapi::api::core::v1::ObjectReference;
use serde_json::{Value, json};
use trilby_crds::{
    ResourceType,
    sidecar_rollout::{Baseline, SidecarRolloutStatus, WorkloadRef},
};
use trilby_diagnostics::Reason;
use trilby_model::{
    NamespacedName,
    rollout::{Images, REVISION},
};

use crate::{cluster::ObservedWorkload, printable::printable, sample::SampleRequest};

/// The results of the shell's requests since the last round.
#[derive(Debug, Default)]
pub struct Feedback {
    /// The state of each sampled sidecar, or `None` if it did not respond.
    pub samples: Vec<(SampleRequest, Option<Baseline>)>,
    /// The result of each [`Action::Patch`]. A request that may succeed later has no entry.
    pub annotations: BTreeMap<WorkloadRef, Result<(), Rejection>>,
    /// The reason why [`Action::WriteImages`] has failed.
    pub images_error: Option<Rejection>,
    /// False until this process has run the actions of a round.
    pub has_acted: bool,
}

/// The API server's reason for refusing a request.
#[derive(Debug)]
pub struct Rejection(pub(crate) String);

/// The outcome of a round. The shell must store `status` before it runs the actions.
#[derive(Debug)]
pub struct Decision {
    /// The new status of the `SidecarRollout`.
    pub status: SidecarRolloutStatus,
    /// Changes to make in the cluster.
    pub actions: Vec<Action>,
    /// Events to publish.
    pub notices: Vec<Notice>,
    /// Delay until the next round if no object changes. `None` if only a change needs a round.
    pub next_round: Option<SignedDuration>,
}

/// A change to make in the cluster.
#[derive(Debug, PartialEq)]
pub enum Action {
    /// Create or update the `ConfigMap` from which the injector reads the images.
    WriteImages(Images),
    /// Apply a JSON merge patch that changes the revision annotation of a workload.
    Patch {
        /// The workload that restarts.
        workload: WorkloadRef,
        /// Type of the object to patch, which is in the workload's namespace.
        resource: ResourceType,
        /// Name of the object to patch.
        name: String,
        /// The merge patch.
        patch: Value,
    },
    /// Delete a pod that blocks the rollback of its StatefulSet.
    DeletePod(NamespacedName),
}

/// An Event to publish.
#[derive(Debug)]
pub struct Notice {
    /// The workload that the Event is about. `None` stands for the `SidecarRollout`.
    pub workload: Option<ObjectReference>,
    /// Reason of the Event. Its severity determines the type of the Event.
    pub reason: Reason,
    /// Description for users.
    pub message: String,
}

impl Feedback {
    /// Returns the name and the sample of each sampled pod of a workload.
    pub(crate) fn samples_of<'a>(
        &'a self,
        workload: &'a WorkloadRef,
    ) -> impl Iterator<Item = (&'a str, Option<&'a Baseline>)> {
        self.samples
            .iter()
            .filter(move |(request, _)| request.workload == *workload)
            .map(|(request, sample)| (request.pod.as_str(), sample.as_ref()))
    }
}

impl Rejection {
    /// Wraps the API server's message. The message can come from a tenant's admission policy.
    pub fn new(message: &str) -> Self {
        Self(printable(message))
    }
}

impl Action {
    /// Returns the action that sets or removes the revision annotation. The pod template of a shared
    /// instance is derived from its `SharedInstance`.
    pub(crate) fn annotate(
        owner: &WorkloadRef,
        workload: &ObservedWorkload,
        value: Option<&str>,
    ) -> Self {
        const INSTANCES: ResourceType = ResourceType::new(
            "trilby.dev",
            "v1alpha1",
            "SharedInstance",
            "sharedinstances",
        );
        let annotations = json!({REVISION: Value::from(value)});
        let (resource, name, spec) = match &workload.instance {
            Some(name) => (
                INSTANCES,
                name.to_string(),
                json!({"podAnnotations": annotations}),
            ),
            None => (
                workload.source.resource_type(),
                owner.name.clone(),
                json!({"template": {"metadata": {"annotations": annotations}}}),
            ),
        };
        Self::Patch {
            workload: owner.clone(),
            resource,
            name,
            patch: json!({"spec": spec}),
        }
    }
}
