//! The observed state from which the status of a `SharedInstance` is computed.

use std::collections::BTreeSet;

use k8s_openapi::jiff::Timestamp;
use trilby_crds::shared_instance::SharedInstanceStatus;

use super::observed::Counts;

/// Inputs for the status of a `SharedInstance`, as observed before the reconciliation.
#[derive(Clone, Debug, Default)]
pub(super) struct StatusInputs {
    pub(super) conflict: Option<Conflict>,
    /// The workloads that use the instance, each as `Kind/name`.
    pub(super) workloads: BTreeSet<String>,
    /// Service accounts of the workloads that use the instance.
    pub(super) accounts: BTreeSet<Box<str>>,
    /// Number of pods that are bound to the shared instance.
    pub(super) pods: usize,
    pub(super) oldest_pod: Option<Timestamp>,
    pub(super) idle_since: Option<Timestamp>,
    /// Number of the app's pods that are ready.
    pub(super) endpoints: usize,
    /// Pod counts of the instance's Deployment or DaemonSet, or `None` if it does not exist yet.
    pub(super) counts: Option<Counts>,
    pub(super) previous: SharedInstanceStatus,
}

/// A conflict: the reason why a shared instance is unused, or why it runs differently than its
/// workloads requested.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Conflict {
    pub(super) reason: &'static str,
    pub(super) message: String,
}

// === impl Conflict ===

impl Conflict {
    pub(super) fn new(reason: &'static str, message: String) -> Self {
        Self { reason, message }
    }
}
