//! Workloads, reduced to the fields that determine their Service.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use serde::Deserialize;
use serde_json::Value;
use trilby_config::name::is_label;
use trilby_crds::ResourceType;
use trilby_model::{
    APP_ID, DAPRD, NamespacedName, service::WorkloadSpec, shared::SIDECAR_INJECTED,
};
use trilby_sidecar::shared::PodProfile;

/// A kind of workload with a pod template.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WorkloadKind {
    /// A Kubernetes Deployment.
    Deployment,
    /// A Kubernetes StatefulSet.
    StatefulSet,
    /// A Kubernetes `DaemonSet`.
    DaemonSet,
    /// An Argo Rollout.
    Rollout,
}

/// A workload, reduced to the fields that determine its Service.
#[derive(Clone, Debug, PartialEq)]
pub struct ServiceWorkload {
    pub(super) kind: WorkloadKind,
    pub(super) namespace: Box<str>,
    /// The owner reference that makes this workload the controller of the Service.
    pub(super) reference: OwnerReference,
    /// Creation timestamp in RFC 3339 format, which sorts chronologically.
    pub(super) created: Box<str>,
    /// The fields that determine whether the pods use a shared instance. `None` if `spec` is.
    pub(super) profile: Option<Box<PodProfile>>,
    /// The Dapr settings of the pods. `None` if the pods have no daprd or the workload is being
    /// deleted.
    pub(super) spec: Option<WorkloadSpec>,
    /// True if the workload's selector has `matchExpressions`, which a Service cannot express.
    pub(super) has_expressions: bool,
    /// True if the pods have the labels `dapr.io/app-id` and `dapr.io/sidecar-injected`.
    pub(super) has_sidecar_labels: bool,
    /// True if pods from an earlier pod template may be running. Also true while the workload is
    /// being deleted, because its pods may be orphaned.
    pub(super) may_have_old_pods: bool,
}

// === impl WorkloadKind ===

impl WorkloadKind {
    /// Returns the API group, version and names of this kind.
    pub const fn resource_type(self) -> ResourceType {
        match self {
            Self::Deployment => ResourceType::new("apps", "v1", "Deployment", "deployments"),
            Self::StatefulSet => ResourceType::new("apps", "v1", "StatefulSet", "statefulsets"),
            Self::DaemonSet => ResourceType::new("apps", "v1", "DaemonSet", "daemonsets"),
            Self::Rollout => ResourceType::new("argoproj.io", "v1alpha1", "Rollout", "rollouts"),
        }
    }
}

// === impl ServiceWorkload ===

impl ServiceWorkload {
    /// Parses a workload. Returns `None` if it has no name, namespace or UID.
    pub fn read(kind: WorkloadKind, object: &Value) -> Option<Self> {
        let metadata = &object["metadata"];
        let text = |field: &str| metadata[field].as_str().map(str::to_owned);
        let namespace = metadata["namespace"].as_str()?;
        let resource_type = kind.resource_type();
        let template = &object["spec"]["template"];
        let has_sidecar_labels = has_sidecar_labels(template);
        let mut spec = if metadata["deletionTimestamp"].is_null() {
            WorkloadSpec::read(&object["spec"])
        } else {
            None
        };
        if let Some(spec) = &mut spec
            && spec.selector.is_empty()
            && !has_sidecar_labels
        {
            // Only the labels of the template identify these pods.
            let labels = &template["metadata"]["labels"];
            spec.selector = Deserialize::deserialize(labels).unwrap_or_default();
        }
        Some(Self {
            kind,
            namespace: namespace.into(),
            reference: OwnerReference {
                api_version: resource_type.api_version(),
                kind: resource_type.kind.to_owned(),
                name: text("name")?,
                uid: text("uid")?,
                controller: Some(true),
                // Blocking needs write access to the owner's finalizers, which the operator does
                // not have for DaemonSets.
                block_owner_deletion: (kind != WorkloadKind::DaemonSet).then_some(true),
            },
            created: text("creationTimestamp").unwrap_or_default().into(),
            profile: spec
                .is_some()
                .then(|| Box::new(PodProfile::read(template, namespace))),
            spec,
            has_expressions: object["spec"]["selector"]["matchExpressions"][0].is_object(),
            has_sidecar_labels,
            may_have_old_pods: !metadata["deletionTimestamp"].is_null()
                || is_updating(kind, object),
        })
    }

    pub(super) fn has_app_port(&self) -> bool {
        self.spec.as_ref().is_some_and(WorkloadSpec::has_app_port)
    }

    /// Returns the UID of the workload.
    pub fn uid(&self) -> &str {
        &self.reference.uid
    }

    /// Returns the key of the Service that the workload needs in sidecar mode. Returns `None` if
    /// its pods have no daprd or its app ID does not form a valid Service name.
    pub fn service_key(&self) -> Option<NamespacedName> {
        let name = format!("{}-dapr", self.spec.as_ref()?.app_id());
        is_label(&name).then(|| NamespacedName::new(&self.namespace, &name))
    }

    /// Returns an error message if the workload's app ID does not form a valid Service name.
    pub fn problem(&self) -> Option<String> {
        let spec = self.spec.as_ref()?;
        let OwnerReference { kind, name, .. } = &self.reference;
        self.service_key().is_none().then(|| {
            format!(
                "{kind} {}/{name} gets no Service: its app ID {:?} must be a DNS label of at most 58 characters",
                self.namespace,
                spec.app_id()
            )
        })
    }
}

/// Returns true unless the workload's status shows that all pods have the current pod template.
fn is_updating(kind: WorkloadKind, object: &Value) -> bool {
    // An Argo Rollout reports its observed generation as a string.
    let number = |value: &Value| {
        let number = value.as_u64().or_else(|| value.as_str()?.parse().ok());
        number.unwrap_or_default()
    };
    let (all, updated) = match kind {
        WorkloadKind::DaemonSet => ("currentNumberScheduled", "updatedNumberScheduled"),
        _ => ("replicas", "updatedReplicas"),
    };
    let status = &object["status"];
    number(&status["observedGeneration"]) < number(&object["metadata"]["generation"])
        || number(&status[updated]) < number(&status[all])
}

/// Returns true if the pods of a template get the labels that Dapr's and Trilby's injectors set. A
/// template with its own daprd is not injected, so it has these labels only if it declares them.
fn has_sidecar_labels(template: &Value) -> bool {
    let metadata = &template["metadata"];
    let spec = &template["spec"];
    let labels = &metadata["labels"];
    let app_id = &metadata["annotations"][APP_ID];
    let lists = ["containers", "initContainers"].map(|list| spec[list].as_array());
    if lists.into_iter().flatten().flatten().any(runs_daprd) {
        return labels[SIDECAR_INJECTED] == "true" && labels[APP_ID] == *app_id;
    }
    app_id.as_str().is_some_and(is_label)
}

/// Returns true if the name, image or command of a container is that of daprd.
fn runs_daprd(container: &Value) -> bool {
    let names = [
        &container["name"],
        &container["image"],
        &container["command"][0],
    ];
    let names = names.into_iter().filter_map(Value::as_str);
    names
        .filter_map(|name| name.rsplit('/').next()?.split([':', '@']).next())
        .any(|name| name == DAPRD)
}
