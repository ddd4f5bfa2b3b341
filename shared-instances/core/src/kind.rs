//! Lists two sets of Kubernetes kinds: the workloads that can use a shared instance, and the
//! objects that make up a shared instance.

use std::fmt;

use serde_json::Value;
use trilby_crds::ResourceType;
use trilby_crds::shared_instance::Strategy;

/// A kind of workload whose pods can use a shared instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BoundKind {
    /// A Deployment (`apps/v1`).
    Deployment,
    /// A StatefulSet (`apps/v1`).
    StatefulSet,
    /// A DaemonSet (`apps/v1`).
    DaemonSet,
    /// A `ReplicaSet` (`apps/v1`).
    ReplicaSet,
    /// A Job (`batch/v1`).
    Job,
    /// A `CronJob` (`batch/v1`).
    CronJob,
    /// An Argo Rollout (`argoproj.io/v1alpha1`).
    Rollout,
    /// A Knative Service (`serving.knative.dev/v1`).
    KnativeService,
    /// An `OpenFunction` Function (`core.openfunction.io/v1beta2`).
    Function,
    /// A pod that has no controller, or a controller of another kind than the above.
    Pod,
}

/// A kind of Kubernetes object that is created for a shared instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ObjectKind {
    /// The service account of the shared instance's pods.
    ServiceAccount,
    /// The Role that holds the permissions of the shared instance's pods.
    Role,
    /// The binding that grants the Role to the shared instance's service account.
    RoleBinding,
    /// The Lease with which the shared instance's pods elect a leader.
    Lease,
    /// The Secret that holds the API token and the app token.
    Secret,
    /// The `ConfigMap` in which the shared instance's pods report API key usage and clients.
    ConfigMap,
    /// A Service that routes traffic to the shared instance or to the app.
    Service,
    /// The policy that restricts which clients can connect to the shared instance.
    NetworkPolicy,
    /// The disruption budget. It limits how many of the shared instance's pods a node drain can
    /// evict at a time.
    PodDisruptionBudget,
    /// The Deployment that runs the shared instance as a set of replicas.
    Deployment,
    /// The DaemonSet that runs one pod of the shared instance on each node.
    DaemonSet,
    /// The autoscaler that sets the number of replicas of the shared instance.
    HorizontalPodAutoscaler,
    /// The policy that makes a Gateway use TLS for its connections to the shared instance.
    BackendTlsPolicy,
    /// The route from a Gateway to the shared instance, for clients with API keys.
    HttpRoute,
}

/// Identifies an object of a shared instance within the instance's namespace.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LocalObjectKey {
    /// Kind of the object.
    pub kind: ObjectKind,
    /// Name of the object.
    pub name: Box<str>,
}

// === impl BoundKind ===

impl BoundKind {
    /// The workload kinds that have their own watch.
    pub const ALL: [Self; 9] = [
        Self::Deployment,
        Self::StatefulSet,
        Self::DaemonSet,
        Self::ReplicaSet,
        Self::Job,
        Self::CronJob,
        Self::Rollout,
        Self::KnativeService,
        Self::Function,
    ];

    /// Returns the API group, version, kind and resource name of this workload kind.
    pub const fn resource_type(self) -> ResourceType {
        match self {
            Self::Deployment => ResourceType::new("apps", "v1", "Deployment", "deployments"),
            Self::StatefulSet => ResourceType::new("apps", "v1", "StatefulSet", "statefulsets"),
            Self::DaemonSet => ResourceType::new("apps", "v1", "DaemonSet", "daemonsets"),
            Self::ReplicaSet => ResourceType::new("apps", "v1", "ReplicaSet", "replicasets"),
            Self::Job => ResourceType::new("batch", "v1", "Job", "jobs"),
            Self::CronJob => ResourceType::new("batch", "v1", "CronJob", "cronjobs"),
            Self::Rollout => ResourceType::new("argoproj.io", "v1alpha1", "Rollout", "rollouts"),
            Self::KnativeService => {
                ResourceType::new("serving.knative.dev", "v1", "Service", "services")
            }
            Self::Function => {
                ResourceType::new("core.openfunction.io", "v1beta2", "Function", "functions")
            }
            Self::Pod => ResourceType::new("", "v1", "Pod", "pods"),
        }
    }

    /// Returns the pod template of a workload of this kind.
    pub(crate) fn template(self, workload: &Value) -> &Value {
        match self {
            Self::CronJob => &workload["spec"]["jobTemplate"]["spec"]["template"],
            Self::Pod => workload,
            _ => &workload["spec"]["template"],
        }
    }

    /// Returns true if this group and kind identify an owner that Trilby already tracks, either
    /// directly or through the owner's parent. Trilby does not track the children of such an owner.
    /// If it did, old revisions of a pod template would conflict with the current revision.
    pub(crate) fn is_tracked_owner(group: &str, kind: &str) -> bool {
        let known = |bound: Self| {
            (bound.resource_type().group, bound.resource_type().kind) == (group, kind)
        };
        let intermediate = [
            ("serving.knative.dev", "Revision"),
            ("core.openfunction.io", "Serving"),
        ];
        Self::ALL.into_iter().any(known) || intermediate.contains(&(group, kind))
    }
}

// === impl ObjectKind ===

impl ObjectKind {
    /// All object kinds in creation order. Objects that pods depend on come before the pods.
    pub const ALL: [Self; 14] = [
        Self::ServiceAccount,
        Self::Role,
        Self::RoleBinding,
        Self::Lease,
        Self::Secret,
        Self::ConfigMap,
        Self::Service,
        Self::NetworkPolicy,
        Self::PodDisruptionBudget,
        Self::Deployment,
        Self::DaemonSet,
        Self::HorizontalPodAutoscaler,
        Self::BackendTlsPolicy,
        Self::HttpRoute,
    ];

    /// Returns the API group, version, kind and resource name of this object kind.
    pub const fn resource_type(self) -> ResourceType {
        const RBAC: &str = "rbac.authorization.k8s.io";
        const GATEWAY: &str = "gateway.networking.k8s.io";
        match self {
            Self::ServiceAccount => {
                ResourceType::new("", "v1", "ServiceAccount", "serviceaccounts")
            }
            Self::Role => ResourceType::new(RBAC, "v1", "Role", "roles"),
            Self::RoleBinding => ResourceType::new(RBAC, "v1", "RoleBinding", "rolebindings"),
            Self::Lease => ResourceType::new("coordination.k8s.io", "v1", "Lease", "leases"),
            Self::Secret => ResourceType::new("", "v1", "Secret", "secrets"),
            Self::ConfigMap => ResourceType::new("", "v1", "ConfigMap", "configmaps"),
            Self::Service => ResourceType::new("", "v1", "Service", "services"),
            Self::NetworkPolicy => ResourceType::new(
                "networking.k8s.io",
                "v1",
                "NetworkPolicy",
                "networkpolicies",
            ),
            Self::PodDisruptionBudget => ResourceType::new(
                "policy",
                "v1",
                "PodDisruptionBudget",
                "poddisruptionbudgets",
            ),
            Self::Deployment => ResourceType::new("apps", "v1", "Deployment", "deployments"),
            Self::DaemonSet => ResourceType::new("apps", "v1", "DaemonSet", "daemonsets"),
            Self::HorizontalPodAutoscaler => ResourceType::new(
                "autoscaling",
                "v2",
                "HorizontalPodAutoscaler",
                "horizontalpodautoscalers",
            ),
            Self::BackendTlsPolicy => {
                ResourceType::new(GATEWAY, "v1", "BackendTLSPolicy", "backendtlspolicies")
            }
            Self::HttpRoute => ResourceType::new(GATEWAY, "v1", "HTTPRoute", "httproutes"),
        }
    }

    /// Returns the kind of workload that runs the pods of an instance with this strategy.
    pub(crate) const fn of_workload(strategy: Strategy) -> Self {
        match strategy {
            Strategy::Deployment => Self::Deployment,
            Strategy::DaemonSet => Self::DaemonSet,
        }
    }

    /// Returns true if objects of this kind run the shared instance's pods.
    pub(crate) const fn is_workload(self) -> bool {
        matches!(self, Self::Deployment | Self::DaemonSet)
    }
}

// === impl LocalObjectKey ===

impl LocalObjectKey {
    /// Creates the key of the object with this kind and name.
    pub fn new(kind: ObjectKind, name: &str) -> Self {
        Self {
            kind,
            name: name.into(),
        }
    }
}

impl fmt::Display for LocalObjectKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind.resource_type().kind, self.name)
    }
}
