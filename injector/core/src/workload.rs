//! The built-in workloads that create pods directly, and the proof that a pod belongs to one.
//!
//! The webhook cannot authenticate its caller. The UID of a pod's controller serves as the proof,
//! because only a client with access to the namespace can know it.

use std::fmt;

use trilby_config::name::{is_label, is_subdomain};
use trilby_model::ObjectKey;
use trilby_sidecar::{Owner, OwnerError};

/// A workload whose namespace and name are safe to use in a URL.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Workload(pub(crate) ObjectKey<Kind>);

/// The kind of a [`Workload`]. Deployments and `CronJob`s create pods through a `ReplicaSet` or a Job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A `ReplicaSet` of `apps/v1`.
    ReplicaSet,
    /// A `ReplicationController` of `v1`.
    ReplicationController,
    /// A StatefulSet of `apps/v1`.
    StatefulSet,
    /// A DaemonSet of `apps/v1`.
    DaemonSet,
    /// A Job of `batch/v1`.
    Job,
}

/// Returns the controller that a pod names, and the UID that this workload must have.
///
/// # Errors
/// Fails if the namespace is invalid, or the pod has no controller of a built-in kind.
pub fn claimed_controller<'a>(
    namespace: &str,
    controller: Option<&'a Owner>,
) -> Result<(Workload, &'a str), OwnerError> {
    if !is_label(namespace) {
        return Err(OwnerError::Namespace);
    }
    let owner = controller.ok_or(OwnerError::Missing)?;
    let workload = Workload::new(&owner.api_version, &owner.kind, namespace, &owner.name);
    Ok((workload.ok_or(OwnerError::Missing)?, &owner.uid))
}

// === impl Workload ===

impl Workload {
    /// Returns `None` if the kind is not one of [`Kind`], or a name is invalid.
    pub(crate) fn new(api_version: &str, kind: &str, namespace: &str, name: &str) -> Option<Self> {
        let kind = match (api_version, kind) {
            ("apps/v1", "ReplicaSet") => Kind::ReplicaSet,
            ("v1", "ReplicationController") => Kind::ReplicationController,
            ("apps/v1", "StatefulSet") => Kind::StatefulSet,
            ("apps/v1", "DaemonSet") => Kind::DaemonSet,
            ("batch/v1", "Job") => Kind::Job,
            _ => return None,
        };
        let is_valid = is_label(namespace) && is_subdomain(name);
        is_valid.then(|| Self(ObjectKey::typed(kind, namespace, name)))
    }

    /// Returns the workload's kind.
    pub const fn kind(&self) -> Kind {
        self.0.kind
    }

    /// Returns the workload's namespace.
    pub fn namespace(&self) -> &str {
        &self.0.namespace
    }

    /// Returns the workload's name.
    pub fn name(&self) -> &str {
        &self.0.name
    }
}

impl fmt::Display for Workload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} {}/{}", self.kind(), self.namespace(), self.name())
    }
}
