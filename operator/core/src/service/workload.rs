//! Workloads, reduced to the fields that determine their Service.

use std::fmt;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use serde_json::Value;
use trilby_config::name::is_label;
use trilby_crds::ResourceType;
use trilby_model::{service::WorkloadSpec, shared::MODE};

/// A kind of workload with a pod template.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WorkloadKind {
    /// A Kubernetes Deployment.
    Deployment,
    /// A Kubernetes StatefulSet.
    StatefulSet,
    /// An Argo Rollout.
    Rollout,
}

/// The namespace and name that identify a Service.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ServiceKey {
    /// Namespace of the Service.
    pub namespace: Box<str>,
    /// Name of the Service.
    pub name: Box<str>,
}

/// A workload, reduced to the fields that determine its Service.
#[derive(Clone, Debug, PartialEq)]
pub struct Workload {
    pub(super) kind: WorkloadKind,
    pub(super) namespace: Box<str>,
    /// The owner reference from the Service to this workload.
    pub(super) reference: OwnerReference,
    /// Creation timestamp in RFC 3339 format, which sorts chronologically.
    pub(super) created: Box<str>,
    /// The `trilby.dev/mode` annotation of the pod template, if set.
    pub(super) mode: Option<Box<str>>,
    /// The Dapr settings of the pods. `None` if the pods have no daprd or the workload is being
    /// deleted.
    pub(super) spec: Option<WorkloadSpec>,
}

impl fmt::Display for ServiceKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", self.namespace, self.name)
    }
}

// === impl WorkloadKind ===

impl WorkloadKind {
    /// Returns the API group, version and names of this kind.
    pub const fn resource_type(self) -> ResourceType {
        match self {
            Self::Deployment => ResourceType::new("apps", "v1", "Deployment", "deployments"),
            Self::StatefulSet => ResourceType::new("apps", "v1", "StatefulSet", "statefulsets"),
            Self::Rollout => ResourceType::new("argoproj.io", "v1alpha1", "Rollout", "rollouts"),
        }
    }
}

// === impl Workload ===

impl Workload {
    /// Parses a workload. Returns `None` if it has no name, namespace or UID.
    pub fn read(kind: WorkloadKind, object: &Value) -> Option<Self> {
        let metadata = &object["metadata"];
        let text = |field: &str| metadata[field].as_str().map(str::to_owned);
        let resource_type = kind.resource_type();
        let mode = &object["spec"]["template"]["metadata"]["annotations"][MODE];
        Some(Self {
            kind,
            namespace: text("namespace")?.into(),
            reference: OwnerReference {
                api_version: resource_type.api_version(),
                kind: resource_type.kind.to_owned(),
                name: text("name")?,
                uid: text("uid")?,
                controller: Some(true),
                block_owner_deletion: Some(true),
            },
            created: text("creationTimestamp").unwrap_or_default().into(),
            mode: mode.as_str().map(Box::from),
            spec: WorkloadSpec::read(&object["spec"])
                .filter(|_| metadata["deletionTimestamp"].is_null()),
        })
    }

    /// Returns the UID of the workload.
    pub fn uid(&self) -> &str {
        &self.reference.uid
    }

    /// Returns the key of the Service that the workload needs in sidecar mode. Returns `None` if
    /// its pods have no daprd or its app ID does not form a valid Service name.
    pub fn service_key(&self) -> Option<ServiceKey> {
        let name = format!("{}-dapr", self.spec.as_ref()?.app_id());
        is_label(&name).then(|| ServiceKey {
            namespace: self.namespace.clone(),
            name: name.into(),
        })
    }

    /// Returns an error message if the workload's app ID does not form a valid Service name.
    pub fn problem(&self) -> Option<String> {
        let (spec, OwnerReference { kind, name, .. }) = (self.spec.as_ref()?, &self.reference);
        self.service_key().is_none().then(|| {
            format!(
                "{kind} {}/{name} gets no Service: its app ID {:?} must be a DNS label of at most 58 characters",
                self.namespace,
                spec.app_id()
            )
        })
    }
}
