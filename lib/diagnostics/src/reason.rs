//! What can be wrong with Dapr in a cluster: the one list of names, meanings and remedies.
//!
//! A reason is that of a condition or an Event, and the name of what `trilby check` finds.
//! `docs/guides/troubleshooting.md` has the same list.

use serde::Serialize;

/// How bad something is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// It works, and could be better.
    Advice,
    /// It works now; the next restart, upgrade or loss of a node hurts.
    Warning,
    /// Calls fail or pods do not start, now or within days.
    Critical,
}

// === impl Severity ===

impl Severity {
    /// All of them, the least first.
    pub const ALL: [Self; 3] = [Self::Advice, Self::Warning, Self::Critical];

    /// The one of this name, if there is one.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.name() == name)
    }

    /// As flags and output for programs have it.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Advice => "advice",
            Self::Warning => "warning",
            Self::Critical => "critical",
        }
    }
}

/// Makes [`Reason`] from lines of name, severity, meaning and remedy.
macro_rules! reasons {
    ($($name:ident $severity:ident $meaning:literal, $remedy:literal;)*) => {
        /// What is wrong, in one word.
        #[allow(clippy::doc_markdown, reason = "terminals show the meaning too")]
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
        pub enum Reason {
            $(#[doc = $meaning] $name,)*
        }

        impl Reason {
            /// All of them, by topic.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// The one of this name, if there is one.
            pub fn named(name: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|it| it.name() == name)
            }

            /// As conditions, Events and findings have it.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$name => stringify!($name),)* }
            }

            /// How bad it is, unless a finding says otherwise.
            pub const fn severity(self) -> Severity {
                match self { $(Self::$name => Severity::$severity,)* }
            }

            /// What it means.
            pub const fn meaning(self) -> &'static str {
                match self { $(Self::$name => $meaning,)* }
            }

            /// What to do: a command, a value of the chart, or a field.
            pub const fn remedy(self) -> &'static str {
                match self { $(Self::$name => $remedy,)* }
            }
        }
    };
}

reasons! {
    // The control plane is there.
    ClusterUnreachable Critical
        "the API server did not answer, or lets you read nothing",
        "try `kubectl version` with the same context; look at kubeconfig, VPN and credentials. Who may see one namespace alone names it with `-n`";
    ControlPlaneMissing Critical
        "operator, sentry or injector is not installed: new pods get no sidecar, or one that can't start",
        "`helm upgrade --install`, or scale the Deployment up again";
    ServiceNotReady Critical
        "pods of a service of the control plane are not ready; a warning while enough others are",
        "`kubectl describe` the pod; its messages are in docs/guides/troubleshooting.md";
    ServiceRestarting Warning
        "a service of the control plane ended with an error in the last hour, and not for the first time",
        "the message says why; after OOMKilled raise the memory limit";
    VersionsMixed Warning
        "services of one control plane run different versions: an upgrade stopped halfway, or a value names an image",
        "repeat `helm upgrade`, without values that name images";
    MutableImageTag Warning
        "an image without a fixed version: the next start of a pod may bring another one",
        "set `global.tag` to a version";
    KubernetesTooOld Warning
        "before Kubernetes 1.28 pods start without their sidecar while no injector answers",
        "upgrade Kubernetes";
    SchedulerMissing Warning
        "there is no scheduler, though a state store for actors: their reminders, workflows and jobs never run",
        "set `global.scheduler.enabled=true`";
    CrdsOutdated Warning
        "a CustomResourceDefinition is of an earlier release, so the API server drops newer fields and conditions of its objects",
        "set `dapr_operator.crdUpdates.enabled=true`; if it is, the operator's log names the field for which it keeps the definition";
    ConversionFailing Critical
        "the API server can't convert Subscriptions from one version to another, so neither people nor sidecars can read them",
        "restart the operator, which writes `spec.conversion` of the definition again; keep GitOps tools off that field";

    // The API server asks the injector.
    WebhookMissing Critical
        "the API server does not ask the injector, so new pods get no sidecar",
        "`helm upgrade`, which restores the MutatingWebhookConfiguration";
    WebhookUntrusted Critical
        "the API server does not trust the injector's certificate: annotated pods are refused, or start without their sidecar",
        "restart the injector, which writes `caBundle` again; keep GitOps tools off that field";
    InjectionOptional Warning
        "pods start without their sidecar while no injector answers, and nothing replaces them",
        "set `dapr_sidecar_injector.webhookFailurePolicy=Fail`, or `dapr_operator.watchInterval`";
    NamespaceNotServed Critical
        "workloads ask for sidecars in a namespace that no injector serves, so they get none",
        "correct the label `trilby.dev/revision` of the namespace, or the injector's `namespaceSelector`; apps can't run in the control plane's namespace";
    NamespaceServedTwice Warning
        "the injectors of two control planes serve one namespace, and either may get a pod",
        "uninstall one, or give one a revision: docs/guides/revisions.md";
    PodSecurityViolated Critical
        "a namespace enforces the restricted Pod Security Standard, and the injector's sidecars don't meet it, so Kubernetes refuses the pods",
        "set `dapr_sidecar_injector.sidecarDropALLCapabilities=true` and `sidecarRunAsNonRoot=true`";

    // The control plane outlives the loss of a pod, a node or a disk.
    SingleReplica Warning
        "a service is a single pod, for more than 20 apps: when its node fails, no sidecar starts for minutes",
        "set `global.ha.enabled=true`";
    ReplicasColocated Warning
        "one node or zone has so many pods of a service that the others can't go on without it",
        "make room on other nodes, then delete one of the pods; `global.ha.topologyKey` says how they are spread";
    NoDisruptionBudget Advice
        "a drain of nodes may evict all pods of a service at once",
        "set `global.ha.enabled=true`, which brings budgets";
    DrainBlocked Warning
        "all pods are ready, and their PodDisruptionBudget still lets none go: their nodes can't be drained",
        "set `global.ha.disruption.maximumUnavailable`, or more replicas";
    NoResourceRequests Advice
        "a service requests neither CPU nor memory, so it is among the first to starve on a full node",
        "set its `resources`; the chart's values.yaml suggests some";
    NoPriorityClass Advice
        "a service has no priority over apps, and may be evicted for one",
        "set `global.priorityClassName=system-cluster-critical`";
    MemoryNearLimit Warning
        "a service of the control plane uses more than 90 % of its memory limit, and is killed when it reaches it",
        "raise `resources.limits.memory` of the service in the chart's values";
    ActorTableLarge Warning
        "the actor table of a namespace is close to the 4 MiB that sidecars accept; beyond that no actor of it can be called",
        "move some apps with actors to another namespace, or give them fewer actor types";
    SchedulerInMemory Warning
        "the scheduler keeps jobs, reminders and workflows in memory: they are lost when all its pods end",
        "export the jobs, uninstall, delete old claims, and install with `dapr_scheduler.cluster.inMemoryStorage=false`: docs/concepts/scheduler.md#disks";
    SchedulerVolumeSmall Warning
        "no job is taken when the scheduler's disk is full; Dapr's chart asked for 1Gi before 1.17.7",
        "enlarge the claims to 16Gi, if their StorageClass lets you: `kubectl edit pvc`";
    StorageClassNotFound Critical
        "nothing provisions a disk of the scheduler, so its pod stays Pending",
        "if the claim names no class, make one the default; else uninstall, delete the claims, and install with a class that exists: docs/concepts/scheduler.md#disks";
    SchedulerVolumeNotExpandable Advice
        "the StorageClass does not let the scheduler's disks grow",
        "set `allowVolumeExpansion: true`, if its driver can do it; or `dapr_scheduler.cluster.storageClassName` before the first install";

    // Certificates last.
    CaExpiring Warning
        "the last root certificate of the control plane expires within 60 days, and no other follows: after that no sidecar talks to another",
        "put a new CA in place, or let sentry rotate its own: docs/concepts/certificates.md";
    TrustAnchorsExpiring Warning
        "the last root certificate that running sidecars know expires within 60 days; they learn of others only when their pods restart",
        "restart the workload, or let sentry do it: `trilby.dev/restart-window`";
    RotationDisabled Warning
        "nothing replaces the certificates of the control plane before they expire",
        "set `dapr_sentry.rotation.enabled=true`";
    MutualTlsDisabled Warning
        "sidecars talk to each other in the clear, and believe any caller",
        "set `global.mtls.enabled=true`, then restart the workloads";
    SigningFailing Warning
        "sentry refuses many requests for certificates; a sidecar without one talks to nobody",
        "`kubectl logs` of sentry names the callers and the causes";
    TrustBundleRepaired Warning
        "something keeps writing to the ConfigMap with the root certificates, and sentry keeps repairing it",
        "`kubectl get --show-managed-fields -o yaml` names the writer; keep GitOps tools off its `data`";
    IssuerKeyInRelease Warning
        "the key of the CA is a value of the Helm release, so it is in each of its revisions, and an upgrade without it drops it",
        "put the CA into the Secret `dapr-trust-bundle` yourself, and remove `dapr_sentry.tls` from the values: docs/concepts/certificates.md";
    ClockSkewed Warning
        "the clock of a node is off: new certificates and tokens may not be valid there, and jobs come early or late",
        "have the node synchronize its clock by NTP";

    // Pods have their sidecar, and it runs.
    SidecarMissing Critical
        "pods that ask for a sidecar run without one: they were created while the injector was unavailable, or by an account that it does not serve",
        "restart the workload; if that does not help, `kubectl describe` it: the injector's Event says why";
    SidecarCrashing Critical
        "daprd does not start, or keeps crashing; the message is its last error",
        "correct what the message names: most often a Component, or an address in it";
    SidecarWaitingForApp Critical
        "daprd has run for two minutes and is not ready; most often nothing listens at the port where it expects the app",
        "set `dapr.io/app-port` to the port at which the app listens, or remove it if there is none";
    JobNeverCompletes Warning
        "the app of a Job has ended, and its sidecar keeps the pod running",
        "set `dapr.io/enable-native-sidecar: \"true\"` in the pod template (Kubernetes 1.29), or have the app call /v1.0/shutdown";
    NoSidecarResources Advice
        "sidecars may take all memory of their nodes",
        "set `dapr.io/sidecar-memory-limit`, for all by `dapr_sidecar_injector.sidecarDefaults`";
    NoGoMemoryLimit Advice
        "sidecars have a memory limit that Go's garbage collector does not know of, so they may be killed before it runs",
        "add `GOMEMLIMIT` with 90 % of the limit to `dapr.io/env`, such as `GOMEMLIMIT=230MiB`";
    SidecarUnreachable Advice
        "a sidecar did not say what it has loaded, so ResourceNotLoaded, ActorStoreMissing and DuplicateSubscription were not checked for its app",
        "let the console, or the API server for `trilby check`, reach port 3501 of the pods";
    SidecarOutdated Warning
        "sidecars are older than what the injector gives to new pods; advice if only the last number differs",
        "restart the workload";
    SidecarTooNew Warning
        "sidecars are newer than what the injector gives to new pods, by an annotation or after a downgrade",
        "remove `dapr.io/sidecar-image`, or upgrade the control plane";

    // Workloads say what they mean.
    FailedCreate Critical
        "the API server refuses the pods of an app, as they are with their sidecar",
        "correct what the message names, such as the sidecar's requests and limits, or a quota";
    InvalidAnnotation Warning
        "an annotation has no effect; critical if it keeps pods or their sidecars from starting",
        "correct the annotation of the pod template";
    AnnotationDeprecated Advice
        "an annotation still works, and a later release of Dapr may drop it",
        "replace it with the one that the message names";
    ConfigurationNotFound Critical
        "`dapr.io/config` names a Configuration that is not in the namespace, and daprd does not start without it",
        "create the Configuration, or correct the annotation";
    ServiceNameTaken Warning
        "two workloads have one app ID, or something else has the name of the app's Service: callers reach only some of the pods",
        "give each workload an app ID of its own, or delete the Service that is in the way";
    GracePeriodTooShort Warning
        "Kubernetes kills the pod before daprd has ended as its annotations ask for: calls and messages are lost",
        "raise `terminationGracePeriodSeconds` in the pod template, or lower the annotations";

    // Sidecars can use their resources.
    SidecarStartFails Critical
        "daprd does not start with the resource, and running sidecars may exit when they reload it",
        "correct the field that the message names";
    SidecarStartMayFail Warning
        "some releases of daprd do not start with the resource",
        "correct the field that the message names";
    InvalidFieldsIgnored Warning
        "daprd starts, and does not use part of the resource",
        "correct the field that the message names";
    ResourceNotLoaded Critical
        "a sidecar runs without a Component that is meant for its app, so calls to it fail: it could not be started and has `ignoreErrors`, or takes a restart",
        "the log of daprd says why; correct that, and restart the workload if it is not loaded then";
    ResourceNeverLoaded Advice
        "no sidecar loads the Component, so nobody knows whether it works",
        "move it to the namespace of its app, or delete it";
    ActorStoreMissing Critical
        "an app hosts actors or runs workflows, and no state store in its scope is marked for them, so they fail",
        "add `actorStateStore: \"true\"` to the `spec.metadata` of one state store, and restart the workload";
    SecretNotFound Critical
        "a Secret that a resource or an annotation refers to is missing, so new sidecars do without the resource, or don't start",
        "create the Secret, or correct the reference";
    SecretKeyNotFound Critical
        "the Secret is there and lacks the key, so the field is empty, or sidecars don't start",
        "add the key to the Secret, or correct the reference";
    SecretForbidden Critical
        "the operator may not read a Secret that a resource refers to, so sidecars do without the resource",
        "allow the service account `dapr-operator` to get it";
    SecretStoreNotFound Critical
        "`auth.secretStore` names no secret store of the namespace, and sidecars wait for it",
        "create the store, or correct the name";
    AppNotFound Advice
        "`scopes` name an app that the namespace does not have",
        "correct the scope, or the app's annotation `dapr.io/app-id`";
    MiddlewareNotFound Critical
        "a Configuration names HTTP middleware that is no Component of its namespace; daprd leaves it out and says nothing, so calls pass that it should refuse",
        "create the Component, or correct name and type of the handler";
    PubsubNotFound Critical
        "a subscription names a pub/sub component that its app does not have, so no message arrives",
        "correct `spec.pubsubname`, create the Component, or add the app to its `scopes`";
    DuplicateSubscription Warning
        "an app subscribes to a topic twice, by its code or by Subscriptions, and daprd uses only one of them",
        "remove one of the two";
    NoAppPort Critical
        "a Subscription is for an app that daprd can't call, so no message arrives",
        "set `dapr.io/app-port` in the pod template";
    NoDeadLetterTopic Advice
        "messages that an app can't handle are dropped, or come again for ever",
        "set `spec.deadLetterTopic`";
    InMemoryComponent Warning
        "a component keeps its data in the memory of each sidecar: pods do not see each other's, and lose it when they restart",
        "use a real store or broker; in-memory ones are for tests";
    PlaintextSecret Warning
        "a password or key is written in a Component, for all to read who may read components",
        "put it into a Secret, and refer to it by `secretKeyRef`";
    NoScopes Advice
        "every app of the namespace loads the component, and may use it",
        "name the apps that need it in `scopes`";
    MetricsCardinalityHigh Warning
        "daprd counts the calls to each URL apart: where URLs have ids in them, its memory and that of Prometheus grow without end",
        "set `pathMatching` beside `increasedCardinality`, with paths such as /orders/{id}; or `increasedCardinality: false`";
    PolicyWithoutTarget Warning
        "a Resiliency names an app or component that is not there, so the policy has no effect",
        "correct the name below `spec.targets`";
    NoResiliency Advice
        "calls between the apps of a namespace have no timeouts, and only the retries that are built into daprd",
        "create a Resiliency";
    MetricsDisabled Advice
        "a service or a sidecar has no metrics, so nothing can alert on it",
        "set `global.prometheus.enabled=true`, or remove `dapr.io/enable-metrics`";
    TraceSamplingHigh Advice
        "every call is traced, which costs time and storage where there are many",
        "lower `spec.tracing.samplingRate`, such as to 0.01";

    // Shared instances serve their apps.
    InstancesNotReady Critical
        "no pod of a shared instance has been ready for two minutes, so its app has no daprd",
        "`kubectl describe` its pods, which the message names";
    InvalidSpec Critical
        "no instance can be made of a SharedInstance, so its app has no daprd",
        "correct what the message names";
    NameTaken Critical
        "other objects have the names that a shared instance needs, so it is not created or changed",
        "delete or rename them, or choose another app ID";
    AppIdTaken Warning
        "two SharedInstances have one app ID, and only one of them is used",
        "delete one, or change its `spec.appId`";
    SettingsConflict Warning
        "workloads that share an instance have different annotations; those of the older one hold",
        "make them equal, or give each workload an app ID of its own";
    SidecarWithSameAppId Warning
        "an app ID is that of sidecars and of a shared instance at once",
        "make `trilby.dev/mode` the same on all its workloads";

    // Nobody can do more than they should.
    ApiExposed Critical
        "the sidecar's API listens on all addresses and asks for no token: every pod of the cluster may act as the app",
        "set `dapr.io/api-token-secret`, or remove `dapr.io/sidecar-listen-addresses`";
    DebugEnabled Warning
        "a debugger or profiler of daprd is open: who reaches it can read the app's messages and secrets",
        "remove `dapr.io/enable-debug` and `dapr.io/enable-profiling`";
    DefaultAccountReadsSecrets Warning
        "every pod of a namespace that has no service account of its own may read all its Secrets, as Dapr's chart has it by default",
        "set `dapr_rbac.secretReader.enabled=false`, and give a Role to the accounts of apps that need it";
    PlacementStateExposed Warning
        "placement may show hosts and actor types to any pod, at /placement/state",
        "set `dapr_placement.metadataTokenSecret`, or `dapr_placement.metadataEnabled=false`";
    MetadataWritable Advice
        "any pod of the cluster may read and label the metadata of sidecars, at port 3501",
        "create a NetworkPolicy that allows what the apps need, such as port 50002 of their sidecars, and port 3501 to the console alone";
    NoApiToken Advice
        "any process in the pod may use the sidecar's API",
        "set `dapr.io/api-token-secret`, and have the app send the header dapr-api-token";
    NoAppToken Advice
        "whoever reaches the app's port counts as its sidecar",
        "set `dapr.io/app-token-secret`, and have the app compare the header dapr-api-token";
    CallsUnrestricted Advice
        "every app of the trust domain may call this one",
        "set `spec.accessControl` of the Configuration that `dapr.io/config` names";
    SecretsUnrestricted Advice
        "apps may read every secret of a secret store",
        "set `spec.secrets.scopes` of the Configurations that their `dapr.io/config` names";

    // An upgrade that is planned (`--to`).
    ReleaseSkipped Warning
        "the upgrade skips a minor release, which nobody tests",
        "upgrade one minor release after another";
    SidecarsTooOld Warning
        "after the upgrade sidecars would be more than a minor release older than their control plane, which nobody tests",
        "restart the workloads before the upgrade";
    SchedulerWillStop Critical
        "the values turn off the scheduler that is there: jobs, reminders and workflows would stop",
        "set `global.scheduler.enabled=true`";
    SchedulerCannotScale Critical
        "the upgrade changes the number of scheduler replicas, but the running or the new release cannot scale: etcd would lose its quorum or split into two clusters",
        "keep the current number of replicas in this upgrade, and scale in a separate one: docs/guides/migrate.md, point 4";
    ResourceWillBeIgnored Critical
        "the release does not know the kind of a resource, so it would have no effect any more",
        "do without the resource first, or choose another release";
    VolumeClaimsDiffer Critical
        "Kubernetes refuses to change the disks of a StatefulSet, so the upgrade would fail halfway",
        "docs/guides/migrate.md, points 4 and 5";
    RollbackImpossible Critical
        "releases of Dapr before 1.17.7 can't read a trust bundle with Ed25519 keys: sentry would not start",
        "go to 1.17.7 or later";
    TrustBundleWillBeEmptied Critical
        "certificates came from values of the chart, and the new values lack them: Helm would empty the bundle, and Dapr's sentry make a root that no running sidecar trusts",
        "repeat `dapr_sentry.tls.root.certPEM`, `issuer.certPEM` and `issuer.keyPEM` in the values";

    UnknownReasonIgnored Warning
        "the annotation `trilby.dev/ignore` names something that is never found",
        "correct the name: docs/guides/troubleshooting.md has all";
}
