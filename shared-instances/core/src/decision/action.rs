//! The result of a decision: the changes to make, and the Events to publish.

use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::jiff::SignedDuration;
use serde_json::Value;
use trilby_crds::shared_instance::{SharedInstance, SharedInstanceStatus, Strategy};
use trilby_diagnostics::Reason;

use crate::condition::Conflict;
use crate::keys::issue::KeyPlan;
use crate::kind::LocalObjectKey;
use crate::objects::handover::ServicePatch;
use crate::objects::inputs::TemplateInputs;
use crate::ownership::Owner;
use crate::plan::Plan;

/// The actions and Events that reconcile the shared instance of an app.
#[derive(Debug, Default)]
pub struct Decision {
    /// Explains the actions for the instance, or their absence, in the log.
    pub reason: &'static str,
    /// The actions to run, in order.
    pub actions: Vec<Action>,
    /// Warning Events to publish.
    pub notices: Vec<Notice>,
    /// The workloads and API keys that get an Event if [`Action::Create`] is rejected.
    pub requesters: Vec<ObjectReference>,
    /// Delay after which the app must be reconciled again, even if no object changes.
    pub requeue_after: Option<SignedDuration>,
    /// The cluster state that is needed, in addition to the [`Plan`], to build the shared
    /// instance's objects.
    pub inputs: TemplateInputs,
}

/// A change to make in the cluster for one app.
#[derive(Debug)]
pub enum Action {
    /// Create this `SharedInstance`. If one with the same name already exists, keep the existing
    /// one.
    Create(Box<SharedInstance>),
    /// Set `spec.strategy` of the `SharedInstance`, unless a user has set that field.
    SetStrategy {
        /// Name of the `SharedInstance`.
        name: String,
        /// The strategy to set.
        strategy: Strategy,
    },
    /// Set `spec.replicas` of the `SharedInstance`, unless it has changed since it was observed.
    Scale {
        /// Name of the `SharedInstance`.
        name: String,
        /// The JSON merge patch.
        patch: Value,
    },
    /// Update the annotations of the `SharedInstance`.
    Annotate {
        /// Name of the `SharedInstance`.
        name: String,
        /// The JSON merge patch. It fails for a newer `SharedInstance` of the same name.
        patch: Value,
    },
    /// Adopt each of these objects that is still an orphan.
    Adopt {
        /// The `SharedInstance`.
        owner: Box<Owner>,
        /// The objects to adopt.
        objects: Vec<LocalObjectKey>,
    },
    /// Apply the Kubernetes objects of the shared instance, then update its status.
    Apply(Box<Plan>),
    /// Patch the Service `<app-id>-dapr` of an app that moves to sidecars, unless it is missing.
    HandOver(ServicePatch),
    /// Update the status of the `SharedInstance` without changing its objects.
    UpdateStatus {
        /// Name of the `SharedInstance`.
        name: String,
        /// The status to write.
        status: Box<SharedInstanceStatus>,
    },
    /// Write the Secret and the status of an API key.
    Issue(Box<KeyPlan>),
    /// Remove the reports of deleted pods from the usage `ConfigMap`.
    RemoveReports {
        /// Name of the `ConfigMap`.
        name: String,
        /// Names of the deleted pods.
        pods: Vec<String>,
    },
    /// Delete one object of an idle instance, and keep its other objects.
    Remove {
        /// The workload, or the Service that other apps call.
        object: LocalObjectKey,
        /// UID that the object must still have.
        uid: String,
    },
    /// Delete the `SharedInstance`, unless it has changed since it was observed.
    Delete {
        /// Name of the `SharedInstance`.
        name: String,
        /// UID that the `SharedInstance` must still have.
        uid: String,
        /// Resource version that the `SharedInstance` must still have.
        version: Option<String>,
    },
}

/// An Event to publish.
#[derive(Clone, Debug, PartialEq)]
pub struct Notice {
    /// The object that the Event refers to.
    pub regarding: ObjectReference,
    /// Reason of the Event.
    pub reason: Reason,
    /// Message that describes the problem and how to fix it.
    pub note: String,
}

// === impl Decision ===

impl Decision {
    /// Schedules the next reconciliation to run within `after`.
    pub(super) fn requeue(&mut self, after: SignedDuration) {
        self.requeue_after = Some(
            self.requeue_after
                .map_or(after, |current| current.min(after)),
        );
    }

    /// Adds a Warning Event that reports a conflict.
    pub(super) fn report(&mut self, regarding: ObjectReference, conflict: &Conflict) {
        self.notice(regarding, conflict.reason, conflict.message.clone());
    }

    /// Adds a Warning Event.
    pub(super) fn notice(&mut self, regarding: ObjectReference, reason: Reason, note: String) {
        self.notices.push(Notice {
            regarding,
            reason,
            note,
        });
    }
}
