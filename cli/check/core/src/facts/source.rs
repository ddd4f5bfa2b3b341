//! What is read of a cluster.

use serde_json::Value;
use trilby_crds::ResourceType;
use trilby_model::Kind;
use trilby_operator_core::service::WorkloadKind;

/// Objects that are read together, and may not be readable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// Namespaces, with their labels and exceptions.
    Namespaces,
    /// Pods with a sidecar, pods that lack one, and those of the control plane.
    Pods,
    /// Apps, and the control plane.
    Deployments,
    /// Apps, placement and scheduler.
    StatefulSets,
    /// Apps.
    DaemonSets,
    /// Apps that end.
    Jobs,
    /// Apps that come again.
    CronJobs,
    /// What leads to apps.
    Services,
    /// Which apps share a daprd.
    SharedInstances,
    /// By which the API server asks the injector.
    Webhooks,
    /// The roots of the control plane.
    TrustBundles,
    /// What a drain of a node respects.
    DisruptionBudgets,
    /// Disks of the scheduler.
    DiskClaims,
    /// What kinds of disks there are.
    StorageClasses,
    /// Their zones and clocks.
    Nodes,
    /// Which release the definitions of Dapr's kinds are of.
    Definitions,
    /// Sentry's Events about a trust bundle that somebody else wrote to.
    BundleRepairs,
    /// By which Dapr's chart lets pods read Secrets.
    SecretReaders,
    /// Whether a namespace keeps other pods out.
    NetworkPolicies,
    /// A kind of Dapr.
    Resources(Kind),
}

// === impl Source ===

impl Source {
    /// All that a cluster is asked for.
    pub fn all() -> impl Iterator<Item = Self> {
        let of_cluster = [
            Self::Namespaces,
            Self::Webhooks,
            Self::TrustBundles,
            Self::DisruptionBudgets,
            Self::DiskClaims,
            Self::StorageClasses,
            Self::Nodes,
            Self::Definitions,
            Self::BundleRepairs,
            Self::SecretReaders,
            Self::NetworkPolicies,
        ];
        of_cluster.into_iter().chain(Self::of_apps())
    }

    /// What tells of the apps of one namespace.
    pub fn of_apps() -> impl Iterator<Item = Self> {
        let workloads = [
            Self::Pods,
            Self::Deployments,
            Self::StatefulSets,
            Self::DaemonSets,
            Self::Jobs,
            Self::CronJobs,
            Self::Services,
            Self::SharedInstances,
        ];
        workloads.into_iter().chain(Kind::ALL.map(Self::Resources))
    }

    /// What the API server calls it.
    pub const fn resource_type(self) -> ResourceType {
        let (group, version, kind, plural) = match self {
            Self::Namespaces => ("", "v1", "Namespace", "namespaces"),
            Self::Pods => ("", "v1", "Pod", "pods"),
            Self::Deployments => return WorkloadKind::Deployment.resource_type(),
            Self::StatefulSets => return WorkloadKind::StatefulSet.resource_type(),
            Self::DaemonSets => ("apps", "v1", "DaemonSet", "daemonsets"),
            Self::Jobs => ("batch", "v1", "Job", "jobs"),
            Self::CronJobs => ("batch", "v1", "CronJob", "cronjobs"),
            Self::Services => ("", "v1", "Service", "services"),
            Self::SharedInstances => (
                "trilby.dev",
                "v1alpha1",
                "SharedInstance",
                "sharedinstances",
            ),
            Self::Webhooks => (
                "admissionregistration.k8s.io",
                "v1",
                "MutatingWebhookConfiguration",
                "mutatingwebhookconfigurations",
            ),
            Self::TrustBundles => ("", "v1", "ConfigMap", "configmaps"),
            Self::DisruptionBudgets => (
                "policy",
                "v1",
                "PodDisruptionBudget",
                "poddisruptionbudgets",
            ),
            Self::DiskClaims => ("", "v1", "PersistentVolumeClaim", "persistentvolumeclaims"),
            Self::StorageClasses => ("storage.k8s.io", "v1", "StorageClass", "storageclasses"),
            Self::Nodes => ("", "v1", "Node", "nodes"),
            Self::Definitions => (
                "apiextensions.k8s.io",
                "v1",
                "CustomResourceDefinition",
                "customresourcedefinitions",
            ),
            Self::BundleRepairs => ("", "v1", "Event", "events"),
            Self::SecretReaders => (
                "rbac.authorization.k8s.io",
                "v1",
                "RoleBinding",
                "rolebindings",
            ),
            Self::NetworkPolicies => (
                "networking.k8s.io",
                "v1",
                "NetworkPolicy",
                "networkpolicies",
            ),
            Self::Resources(kind) => return kind.resource_type(),
        };
        ResourceType::new(group, version, kind, plural)
    }

    /// Field and label selector of what is wanted, where that is little of much.
    pub const fn selectors(self) -> (Option<&'static str>, Option<&'static str>) {
        match self {
            Self::TrustBundles => (Some("metadata.name=dapr-trust-bundle"), None),
            Self::DiskClaims => (None, Some("app=dapr-scheduler-server")),
            Self::Definitions => (None, Some("app.kubernetes.io/part-of=dapr")),
            Self::BundleRepairs => (Some("reason=TrustBundleRepaired"), None),
            Self::SecretReaders => (Some("metadata.name=dapr-secret-reader"), None),
            _ => (None, None),
        }
    }

    /// Whether an object is of interest; servers may pass over selectors.
    pub(super) fn wants(self, name: &str) -> bool {
        match self {
            Self::TrustBundles => name == "dapr-trust-bundle",
            Self::SecretReaders => name == "dapr-secret-reader",
            Self::Services => name.ends_with("-dapr"),
            _ => true,
        }
    }

    /// Whether its objects are in namespaces.
    pub const fn is_namespaced(self) -> bool {
        !matches!(
            self,
            Self::Namespaces
                | Self::Webhooks
                | Self::StorageClasses
                | Self::Nodes
                | Self::Definitions
        )
    }

    /// Whether those of its objects that are kept as they are belong to a control plane.
    pub(super) const fn is_of_control_plane(self) -> bool {
        matches!(
            self,
            Self::Deployments | Self::StatefulSets | Self::TrustBundles | Self::DiskClaims
        )
    }

    /// Whether they make pods.
    pub(crate) const fn has_templates(self) -> bool {
        matches!(
            self,
            Self::Deployments | Self::StatefulSets | Self::DaemonSets | Self::Jobs | Self::CronJobs
        )
    }

    /// That of an object as it is written; none for what no check looks at.
    pub(crate) fn of(object: &Value) -> Option<Self> {
        let version = object["apiVersion"].as_str()?;
        let group = version.split_once('/').map_or("", |(group, _)| group);
        Self::all().find(|source| {
            let known = source.resource_type();
            known.group == group && object["kind"] == known.kind
        })
    }
}
