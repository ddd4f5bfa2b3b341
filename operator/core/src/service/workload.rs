//! Workloads, reduced to what their Service needs.

use std::fmt;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use serde_json::Value;
use trilby_config::name::is_label;
use trilby_crds::ResourceType;
use trilby_model::{service::WorkloadSpec, shared::MODE};

/// A kind of workload with a pod template.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WorkloadKind {
    /// Of Kubernetes.
    Deployment,
    /// Of Kubernetes.
    StatefulSet,
    /// Of Argo.
    Rollout,
}

/// Which Service.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ServiceKey {
    /// Its namespace.
    pub namespace: Box<str>,
    /// Its name.
    pub name: Box<str>,
}

/// A workload, reduced to what its Service needs.
#[derive(Clone, Debug, PartialEq)]
pub struct Workload {
    pub(super) kind: WorkloadKind,
    pub(super) namespace: Box<str>,
    /// Itself, as its Service refers to it.
    pub(super) reference: OwnerReference,
    /// Sorts as time does.
    pub(super) created: Box<str>,
    /// How its pods get their daprd, if its template says so.
    pub(super) mode: Option<Box<str>>,
    /// None if its pods have no daprd.
    pub(super) spec: Option<WorkloadSpec>,
}

impl fmt::Display for ServiceKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", self.namespace, self.name)
    }
}

// === impl WorkloadKind ===

impl WorkloadKind {
    /// What the API server calls it.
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
    /// Reads a workload; none if it has no name, namespace or UID.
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

    /// Its UID.
    pub fn uid(&self) -> &str {
        &self.reference.uid
    }

    /// The Service that it should have if its pods have sidecars of their own; none if they have no
    /// daprd, or if there can be none.
    pub fn service_key(&self) -> Option<ServiceKey> {
        let name = format!("{}-dapr", self.spec.as_ref()?.app_id());
        is_label(&name).then(|| ServiceKey {
            namespace: self.namespace.clone(),
            name: name.into(),
        })
    }

    /// Why there can be no Service for its pods, if that is so.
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
