//! The tables of rules. A rule consists of a check function, the findings that the function can
//! report, and the kinds of objects that the function reads.

mod availability;
mod bound_pods;
mod conflicts;
mod downgrade;
mod installation;
mod isolation;
mod job_store;
mod keys;
mod mesh;
mod observability;
mod opt_in;
mod resources;
mod rollouts;
mod runtime;
mod security;
mod shared;
mod sidecars;
mod subscriptions;
mod trust;
mod upgrade;
mod values;
mod webhooks;
mod workloads;

use trilby_diagnostics::Reason;
use trilby_model::Kind::{
    Component, Configuration, HttpEndpoint, McpServer, Resiliency, Subscription,
    WorkflowAccessPolicy,
};

use crate::FactSource::{
    ApiKeys, BundleRepairs, Crds, CronJobs, DaemonSets, Deployments, DisruptionBudgets, Jobs,
    Namespaces, NetworkPolicies, Nodes, Pods, Resources, SchedulerClaims, SchedulerWarnings,
    SecretReaders, Services, SharedInstances, SidecarRollouts, StatefulSets, StorageClasses,
    TrustBundles, Webhooks,
};
use crate::finding::Findings;
use crate::{FactSource, Facts};

pub(crate) use trust::roots_expire;

/// A check function, with the findings it can report and the sources it reads.
pub(crate) struct Rule {
    /// The types of findings that the rule can report.
    pub(crate) finds: &'static [Reason],
    /// The kinds of objects that the rule examines. Unlike the kinds in `needs`, these kinds do not
    /// have to be read completely.
    pub(crate) checks: &'static [FactSource],
    /// The kinds of objects that must have been read completely before the rule can run.
    pub(crate) needs: &'static [FactSource],
    pub(crate) run: fn(&Facts, &mut Findings),
}

macro_rules! rules {
    ($name:ident: $($module:ident::$run:ident finds [$($reason:ident),*] checks $checks:tt needs $needs:tt;)*) => {
        pub(crate) static $name: &[Rule] = &[$(Rule {
            finds: &[$(Reason::$reason),*],
            checks: &$checks,
            needs: &$needs,
            run: $module::$run,
        }),*];
    };
}

rules! {
    ALWAYS:

    // Requiring `Namespaces` skips this rule when only one namespace was read.
    installation::missing finds [ControlPlaneMissing, KubernetesTooOld]
        checks [] needs [Namespaces, Deployments];
    installation::scheduler finds [SchedulerMissing]
        checks [Resources(Component)] needs [Deployments, StatefulSets];
    // Requiring `Deployments` skips this rule for manifest files, which are never converted.
    installation::conversion finds [ConversionFailing] checks [] needs [Deployments];
    installation::crds finds [CrdsOutdated]
        checks [Crds] needs [Deployments, Webhooks];
    installation::unready finds [ServiceNotReady, ServiceRestarting]
        checks [Deployments, StatefulSets] needs [Pods];
    installation::versions finds [VersionsMixed, MutableImageTag]
        checks [Deployments, StatefulSets] needs [];

    webhooks::settings finds [WebhookMissing, WebhookUntrusted, InjectionOptional]
        checks [] needs [Webhooks, Deployments, TrustBundles];
    webhooks::namespaces finds [NamespaceNotServed, NamespaceServedTwice]
        checks [] needs [Webhooks, Namespaces, Deployments];
    webhooks::ignored_defaults finds [InvalidAnnotation] checks [Namespaces] needs [];
    webhooks::pod_security finds [PodSecurityViolated]
        checks [Deployments, StatefulSets, DaemonSets, Jobs, CronJobs] needs [Namespaces, Deployments];

    availability::replicas finds [SingleReplica] checks [Deployments, StatefulSets] needs [];
    availability::nodes finds [ReplicasColocated] checks [Deployments, StatefulSets, Nodes] needs [Pods];
    availability::budgets finds [NoDisruptionBudget, DrainBlocked]
        checks [Deployments, StatefulSets] needs [DisruptionBudgets];
    availability::pod_specs finds [NoResourceRequests, NoPriorityClass, SchedulerInMemory]
        checks [Deployments, StatefulSets] needs [];
    availability::backups finds [SchedulerNotBackedUp] checks [StatefulSets] needs [];
    availability::volume_sizes finds [SchedulerVolumeSmall] checks [SchedulerClaims] needs [];
    availability::storage_classes finds [StorageClassNotFound, SchedulerVolumeNotExpandable]
        checks [SchedulerClaims] needs [StorageClasses, StatefulSets];
    availability::outdated_volumes finds [SchedulerVolumeOutdated]
        checks [SchedulerClaims] needs [StatefulSets];

    job_store::paused finds [SchedulerPaused] checks [StatefulSets] needs [];
    job_store::database finds [DatabaseUnavailable, DatabaseNotDurable]
        checks [SchedulerWarnings] needs [StatefulSets, Pods];

    isolation::tenant_limits finds [TenantLimitsDisabled] checks [StatefulSets] needs [];
    isolation::actor_holds finds [ActorsMayRunTwice] checks [StatefulSets, Resources(Component)] needs [];
    isolation::leases finds [NoActorLease] checks [Pods] needs [StatefulSets, Resources(Component)];

    trust::ca_expiry finds [CaExpiring] checks [TrustBundles] needs [];
    trust::anchors finds [TrustAnchorsExpiring] checks [Pods] needs [];
    trust::rotation finds [RotationDisabled] checks [Deployments] needs [];
    trust::mutual_tls finds [MutualTlsDisabled] checks [Resources(Configuration)] needs [Deployments];
    trust::issuer_key finds [IssuerKeyInRelease] checks [TrustBundles] needs [];
    trust::repairs finds [TrustBundleRepaired] checks [BundleRepairs] needs [TrustBundles];
    trust::clocks finds [ClockSkewed] checks [Nodes] needs [];

    // These rules must run before the rules for their symptoms: rejected pods and crashing sidecars.
    workloads::templates
        finds [
            InvalidAnnotation, ConfigurationNotFound, ClusterDnsMissing, SidecarPortConflict,
            ServiceAccountTokenMissing
        ]
        checks [Deployments, StatefulSets, DaemonSets, Jobs, CronJobs, Pods] needs [];
    shared::obstacles finds [SharedModeRefused, SidecarFallback]
        checks [Deployments, StatefulSets, DaemonSets, Jobs, CronJobs, Pods, Resources(Component)] needs [];

    sidecars::pods
        finds [
            SidecarMissing, SidecarCrashing, SidecarWaitingForApp, JobNeverCompletes, NoSidecarResources,
            NoGoMemoryLimit, SecretNotFound, SecretKeyNotFound, ClusterDnsMissing, SidecarPortConflict,
            ServiceAccountTokenMissing
        ]
        checks [Pods] needs [];
    sidecars::versions finds [SidecarOutdated, SidecarTooNew] checks [Pods] needs [Deployments];

    rollouts::vulnerable finds [SidecarVulnerable] checks [Pods] needs [];
    rollouts::halted finds [SidecarRolloutHalted] checks [SidecarRollouts] needs [Deployments];

    mesh::conflicts
        finds [
            ControlPlaneInMesh, MeshProxyStopsEarly, MeshProxyBlocksStart, MeshProxyBlocksJob,
            MeshNeedsMutualTls, AmbientTrafficBlocked
        ]
        checks [Pods] needs [];

    workloads::deprecated finds [AnnotationDeprecated]
        checks [Deployments, StatefulSets, DaemonSets, Jobs, CronJobs, Pods] needs [];
    workloads::rejected_pods finds [FailedCreate] checks [Deployments] needs [];
    workloads::middleware finds [MiddlewareNotFound]
        checks [Deployments, StatefulSets, DaemonSets, Jobs, CronJobs, Pods]
        needs [Resources(Configuration), Resources(Component)];
    workloads::encryption finds [ProtectionIneffective]
        checks [Deployments, StatefulSets, DaemonSets, Jobs, CronJobs, Pods]
        needs [Resources(Component)];
    workloads::shutdown finds [GracePeriodTooShort]
        checks [Deployments, StatefulSets, DaemonSets, Jobs, CronJobs, Pods] needs [];
    workloads::service_names finds [ServiceNameTaken]
        checks [Deployments, StatefulSets, DaemonSets] needs [Services];
    workloads::unreachable_apps finds [AppUnreachable] checks [Pods] needs [Services];

    resources::conditions
        finds [
            SidecarStartFails, SidecarStartMayFail, InvalidFieldsIgnored, SecretNotFound,
            SecretKeyNotFound, SecretForbidden, SecretStoreNotFound, AppNotFound,
            ProtectionIneffective
        ]
        checks [
            Resources(Component), Resources(Configuration), Resources(HttpEndpoint),
            Resources(McpServer), Resources(Resiliency), Resources(Subscription),
            Resources(WorkflowAccessPolicy)
        ]
        needs [];
    resources::references finds [MiddlewareNotFound, PubsubNotFound, PolicyWithoutTarget]
        checks [Resources(Configuration), Resources(Resiliency), Resources(Subscription)]
        needs [Resources(Component)];
    resources::components finds [InMemoryComponent, PlaintextSecret]
        checks [Resources(Component)] needs [];
    resources::scopes finds [NoScopes, ResourceNeverLoaded, NoResiliency]
        checks [Resources(Component)] needs [Pods, Deployments, StatefulSets, Resources(Resiliency)];
    resources::targets finds [PolicyWithoutTarget]
        checks [Resources(Resiliency)]
        needs [Resources(HttpEndpoint), Namespaces, Pods, Deployments, StatefulSets];

    subscriptions::dead_letters finds [NoDeadLetterTopic] checks [Resources(Subscription)] needs [];
    subscriptions::duplicates finds [DuplicateSubscription] checks [Resources(Subscription)] needs [];
    subscriptions::app_ports finds [NoAppPort] checks [Resources(Subscription)] needs [];

    observability::configurations finds [MetricsCardinalityHigh, TraceSamplingHigh]
        checks [Resources(Configuration)] needs [];
    observability::switches finds [MetricsDisabled]
        checks [Deployments, StatefulSets, DaemonSets, Jobs, CronJobs, Pods] needs [];

    shared::capacity finds [CapacityLimited] checks [SharedInstances] needs [];
    shared::conditions
        finds [
            InstancesNotReady, PodsRejected, SomePodsRejected, ObjectRejected, InvalidSpec, NameTaken,
            AppIdTaken, SettingsConflict, SidecarWithSameAppId, CallsFailing, UpdateStalled,
            ProtectionIneffective
        ]
        checks [SharedInstances] needs [];
    // This rule must run after the rule for instances, whose failure also makes pods unready.
    bound_pods::pods finds [AppNotReady, RelayCrashing] checks [Pods] needs [];
    keys::keys
        finds [
            ApiKeyNotReady, ApiKeyNotExposed, ApiKeyCannotReceive, ApiKeyExpiring, ApiKeyExpired,
            ApiKeyNeverExpires, ApiKeyUnrestricted
        ]
        checks [ApiKeys] needs [];
    keys::clients finds [ClientConnected, ClientReplacesPods] checks [SharedInstances] needs [];

    security::settings finds [ApiExposed, DebugEnabled, NoApiToken, NoAppToken]
        checks [Deployments, StatefulSets, DaemonSets, Jobs, CronJobs, Pods] needs [];
    security::empty_tokens finds [ProtectionIneffective]
        checks [Deployments, StatefulSets, DaemonSets, Jobs, CronJobs, Pods] needs [];
    security::skipped_denials finds [ProtectionIneffective]
        checks [Deployments, StatefulSets, DaemonSets, Jobs, CronJobs, Pods]
        needs [Resources(Configuration)];
    security::callers finds [CallsUnrestricted]
        checks [Deployments, StatefulSets, DaemonSets, Jobs, CronJobs, Pods]
        needs [Resources(Configuration)];
    security::access_conditions finds [AccessConditionIgnored]
        checks [Resources(WorkflowAccessPolicy), Pods] needs [];
    downgrade::features finds [SidecarWillLoseFeature]
        checks [Resources(Component), Resources(Configuration), Resources(WorkflowAccessPolicy)]
        needs [];
    security::secrets finds [SecretsUnrestricted]
        checks [Resources(Component)]
        needs [Deployments, StatefulSets, DaemonSets, Resources(Configuration)];
    security::public_ports finds [MetadataWritable] checks [] needs [NetworkPolicies];
    security::secret_readers finds [DefaultAccountReadsSecrets] checks [SecretReaders] needs [];
    security::placement_state finds [PlacementStateExposed] checks [StatefulSets] needs [];

    opt_in::shutdown_delay finds [NoShutdownDelay] checks [Deployments] needs [Namespaces];
    opt_in::canary finds [CanaryDisabled] checks [Deployments, Pods, Resources(Component)] needs [];

    workloads::exceptions finds [UnknownReasonIgnored] checks [] needs [];
}

rules! {
    BEFORE_UPGRADES:

    upgrade::services
        finds [
            ReleaseSkipped, SchedulerWillStop, SchedulerCannotScale, SchedulerStoreChanges,
            VolumeClaimsDiffer
        ]
        checks [Deployments, StatefulSets] needs [];
    values::ignored finds [ValueIgnored] checks [] needs [];
    values::registry finds [SidecarImageNotMirrored] checks [] needs [];
    upgrade::sidecars finds [SidecarsTooOld] checks [Pods] needs [];
    downgrade::sidecars finds [SidecarsWillBeDowngraded] checks [Deployments, Pods] needs [];
    upgrade::resources finds [ResourceWillBeIgnored]
        checks [Resources(McpServer), Resources(WorkflowAccessPolicy), SharedInstances] needs [];
    upgrade::trust_bundles finds [RollbackImpossible, TrustBundleWillBeEmptied]
        checks [TrustBundles] needs [Deployments];
}

rules! {
    PROBE_RULES:

    runtime::services finds [MemoryNearLimit, ActorTableLarge, SigningFailing] checks [] needs [Pods];
    runtime::sidecars
        finds [ResourceNotLoaded, ActorStoreMissing, PubsubNotFound, DuplicateSubscription, SidecarUnreachable]
        checks [] needs [Pods, Resources(Component)];
}

rules! {
    WORKFLOW_RULES:

    runtime::workflows finds [WorkflowStalled] checks [] needs [Pods];
}

/// Returns the rules that apply to `facts`, in the order in which they run.
pub(crate) fn rules(facts: &Facts) -> impl Iterator<Item = &'static Rule> {
    let upgrade = facts.target.iter().flat_map(|_| BEFORE_UPGRADES);
    let probe_rules = facts.pods_unreachable().is_none().then_some(PROBE_RULES);
    let workflows = facts.stalled_workflows.iter().flat_map(|_| WORKFLOW_RULES);
    ALWAYS
        .iter()
        .chain(upgrade)
        .chain(workflows)
        .chain(probe_rules.into_iter().flatten())
}
