//! The kinds of objects that are read from a cluster.

use serde_json::Value;
use trilby_crds::ResourceType;
use trilby_model::Kind;
use trilby_operator_core::service::WorkloadKind;

use super::SCHEDULER;

/// A kind of object that facts are read from. Each source is listed separately and can fail
/// separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FactSource {
    /// Namespaces, for their labels and annotations.
    Namespaces,
    /// Pods of apps, of shared instances and of the control plane.
    Pods,
    /// Deployments of apps and of the control plane.
    Deployments,
    /// `StatefulSet` objects of apps, placement and the scheduler.
    StatefulSets,
    /// `DaemonSet` objects of apps.
    DaemonSets,
    /// Jobs of apps.
    Jobs,
    /// `CronJob` objects of apps.
    CronJobs,
    /// The `<app ID>-dapr` Services of apps.
    Services,
    /// `SharedInstance` objects, which describe apps whose pods share a daprd.
    SharedInstances,
    /// `ApiKey` objects, which let clients without a sidecar use Dapr. They hold no tokens.
    ApiKeys,
    /// `SidecarRollout` objects, which report the progress of a new sidecar image.
    SidecarRollouts,
    /// Mutating webhook configurations, through which the API server calls the injector.
    Webhooks,
    /// The `dapr-trust-bundle` `ConfigMap` objects, which hold the root certificates.
    TrustBundles,
    /// `PodDisruptionBudget` objects, which limit evictions during a node drain.
    DisruptionBudgets,
    /// The PVCs of the scheduler.
    SchedulerClaims,
    /// `StorageClass` objects, for checking the scheduler's PVCs.
    StorageClasses,
    /// Nodes, for their zones and clock skew.
    Nodes,
    /// Dapr's CRDs, which are read to find out which release installed them.
    Crds,
    /// Events in which sentry reports that it repaired a modified trust bundle.
    BundleRepairs,
    /// The warnings that scheduler replicas have published as Events about their pods.
    SchedulerWarnings,
    /// The `dapr-secret-reader` role bindings. Dapr's chart creates them to let pods read Secrets.
    SecretReaders,
    /// `NetworkPolicy` objects, to detect namespaces that have none.
    NetworkPolicies,
    /// Dapr resources of one kind, such as Components.
    Resources(Kind),
}

// === impl FactSource ===

impl FactSource {
    /// Returns all sources. Checking a whole cluster requires reading every source.
    pub fn all() -> impl Iterator<Item = Self> {
        let of_cluster = [
            Self::Namespaces,
            Self::Webhooks,
            Self::TrustBundles,
            Self::DisruptionBudgets,
            Self::SchedulerClaims,
            Self::StorageClasses,
            Self::Nodes,
            Self::Crds,
            Self::BundleRepairs,
            Self::SchedulerWarnings,
            Self::SecretReaders,
            Self::NetworkPolicies,
            Self::SidecarRollouts,
        ];
        of_cluster.into_iter().chain(Self::of_apps())
    }

    /// Returns the sources that are read to check the apps of one namespace.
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
            Self::ApiKeys,
        ];
        workloads.into_iter().chain(Kind::ALL.map(Self::Resources))
    }

    /// Returns the Kubernetes resource type of the source.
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
            Self::ApiKeys => ("trilby.dev", "v1alpha1", "ApiKey", "apikeys"),
            Self::SidecarRollouts => (
                "trilby.dev",
                "v1alpha1",
                "SidecarRollout",
                "sidecarrollouts",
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
            Self::SchedulerClaims => ("", "v1", "PersistentVolumeClaim", "persistentvolumeclaims"),
            Self::StorageClasses => ("storage.k8s.io", "v1", "StorageClass", "storageclasses"),
            Self::Nodes => ("", "v1", "Node", "nodes"),
            Self::Crds => (
                "apiextensions.k8s.io",
                "v1",
                "CustomResourceDefinition",
                "customresourcedefinitions",
            ),
            Self::BundleRepairs | Self::SchedulerWarnings => ("", "v1", "Event", "events"),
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

    /// Returns the field selector and the label selector for listing the source. Selectors are set
    /// only if most objects of the kind are irrelevant.
    pub const fn selectors(self) -> (Option<&'static str>, Option<&'static str>) {
        match self {
            Self::TrustBundles => (Some("metadata.name=dapr-trust-bundle"), None),
            Self::SchedulerClaims => (None, Some("app=dapr-scheduler-server")),
            Self::Crds => (None, Some("app.kubernetes.io/part-of=dapr")),
            Self::BundleRepairs => (Some("reason=TrustBundleRepaired"), None),
            Self::SchedulerWarnings => {
                (Some("reportingComponent=dapr-scheduler,type=Warning"), None)
            }
            Self::SecretReaders => (Some("metadata.name=dapr-secret-reader"), None),
            _ => (None, None),
        }
    }

    /// Returns true if the checks need the object with this name. This filter is needed because a
    /// server may ignore the list selectors. It also separates the two sources of Events, whose
    /// names begin with the name of their object.
    pub(super) fn is_relevant(self, name: &str) -> bool {
        match self {
            Self::TrustBundles => name == "dapr-trust-bundle",
            Self::SecretReaders => name == "dapr-secret-reader",
            Self::BundleRepairs => !name.starts_with(SCHEDULER),
            Self::SchedulerWarnings => name.starts_with(SCHEDULER),
            Self::Services => name.ends_with("-dapr"),
            _ => true,
        }
    }

    /// Returns true if the objects of the source are namespaced.
    pub const fn is_namespaced(self) -> bool {
        !matches!(
            self,
            Self::Namespaces | Self::Webhooks | Self::StorageClasses | Self::Nodes | Self::Crds
        )
    }

    /// Returns true if every object that is stored as JSON for this source should belong to the
    /// control plane.
    pub(super) const fn belongs_to_control_plane(self) -> bool {
        matches!(
            self,
            Self::Deployments
                | Self::StatefulSets
                | Self::TrustBundles
                | Self::SchedulerClaims
                | Self::SidecarRollouts
        )
    }

    /// Returns true if the objects of the source contain a pod template.
    pub(crate) const fn has_templates(self) -> bool {
        matches!(
            self,
            Self::Deployments | Self::StatefulSets | Self::DaemonSets | Self::Jobs | Self::CronJobs
        )
    }

    /// Returns the source for an object's API group and kind, or `None` if no check uses that kind.
    pub(crate) fn of(object: &Value) -> Option<Self> {
        let version = object["apiVersion"].as_str()?;
        let group = version.split_once('/').map_or("", |(group, _)| group);
        Self::all().find(|source| {
            let known = source.resource_type();
            known.group == group && object["kind"] == known.kind
        })
    }
}
