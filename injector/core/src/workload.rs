//! The built-in workloads that create pods directly, and the proof that a pod belongs to one.
//!
//! The webhook cannot authenticate its caller. The UID of a pod's controller serves as the proof,
//! because only a client with access to the namespace can know it.

use trilby_config::name::{is_label, is_subdomain};
use trilby_model::ObjectKey;
use trilby_sidecar::{Owner, OwnerError};

/// A workload whose namespace and name are safe to use in a URL.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Workload(pub(crate) ObjectKey<Kind>);

/// Deployments and `CronJob`s create pods through a `ReplicaSet` or a Job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    ReplicaSet,
    ReplicationController,
    StatefulSet,
    DaemonSet,
    Job,
}

/// Returns the API path of a pod's controller, and the UID that the object there must have.
///
/// # Errors
/// Fails if the namespace is invalid, or the pod has no controller of a built-in kind.
pub fn claimed_controller<'a>(
    namespace: &str,
    controller: Option<&'a Owner>,
) -> Result<(String, &'a str), OwnerError> {
    if !is_label(namespace) {
        return Err(OwnerError::Namespace);
    }
    let owner = controller.ok_or(OwnerError::Missing)?;
    let workload = Workload::new(&owner.api_version, &owner.kind, namespace, &owner.name);
    Ok((workload.ok_or(OwnerError::Missing)?.path(), &owner.uid))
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

    pub(crate) const fn kind(&self) -> Kind {
        self.0.kind
    }

    pub(crate) fn path(&self) -> String {
        let ObjectKey {
            kind,
            namespace,
            name,
        } = &self.0;
        let (group, resource) = match kind {
            Kind::ReplicaSet => ("apis/apps", "replicasets"),
            Kind::ReplicationController => ("api", "replicationcontrollers"),
            Kind::StatefulSet => ("apis/apps", "statefulsets"),
            Kind::DaemonSet => ("apis/apps", "daemonsets"),
            Kind::Job => ("apis/batch", "jobs"),
        };
        format!("/{group}/v1/namespaces/{namespace}/{resource}/{name}")
    }
}
