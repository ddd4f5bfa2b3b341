//! The catalog of all reasons that Trilby reports, each with a severity, a meaning and a remedy.
//!
//! The name appears as the `reason` of conditions and Events. The name also identifies each problem
//! (finding) that `trilby check` reports. `docs/reference/findings.md` is generated from this
//! catalog.

use std::fmt;

use serde::Serialize;

/// The severity of a problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Nothing is wrong. Only conditions and Events have this severity.
    Info,
    /// The installation works, but could be improved.
    Advice,
    /// The installation works now, but the next restart, upgrade or node failure can disrupt it.
    Warning,
    /// Calls are failing or pods cannot start. Also used if such failures will begin within days.
    Critical,
}

// === impl Severity ===

impl Severity {
    /// The severities of findings, from lowest to highest.
    pub const ALL: [Self; 3] = [Self::Advice, Self::Warning, Self::Critical];

    /// Returns the severity called `name`, if there is one.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|severity| severity.name() == name)
    }

    /// Returns the name used in command-line flags and machine-readable output.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Info => "info",
            Self::Advice => "advice",
            Self::Warning => "warning",
            Self::Critical => "critical",
        }
    }
}

/// Defines [`Reason`] from entries that consist of a name, a severity, a meaning and a remedy.
/// Entries with the severity `Info` have no remedy.
macro_rules! reasons {
    (
        findings { $($finding:ident $severity:ident $($text:literal),+;)* }
        others { $($other:ident $other_severity:ident $($other_text:literal),+;)* }
    ) => {
        impl Reason {
            /// The reasons of the findings of `trilby check`, grouped by topic.
            pub const FINDINGS: &[Self] = &[$(Self::$finding),*];
            /// The reasons that only conditions and Events have, grouped by topic.
            pub const OTHERS: &[Self] = &[$(Self::$other),*];
        }

        reasons! {
            $($finding $severity $($text),+;)*
            $($other $other_severity $($other_text),+;)*
        }
    };
    ($($name:ident $severity:ident $meaning:literal $(, $remedy:literal)?;)*) => {
        /// The machine-readable name of a problem, a state or a change.
        #[allow(clippy::doc_markdown, reason = "the meaning is also printed as plain text")]
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize)]
        pub enum Reason {
            $(#[doc = $meaning] $name,)*
        }

        impl Reason {
            /// Returns the name used in conditions, Events and findings.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$name => stringify!($name),)* }
            }

            /// Returns the default severity. An individual report of this problem can use a
            /// different severity.
            pub const fn severity(self) -> Severity {
                match self { $(Self::$name => Severity::$severity,)* }
            }

            /// Returns a description of the problem and its effect.
            pub const fn meaning(self) -> &'static str {
                match self { $(Self::$name => $meaning,)* }
            }

            /// Returns the default remedy, such as running a command, or setting a Helm value or a
            /// field. The remedy is empty if the severity is [`Severity::Info`].
            pub const fn remedy(self) -> &'static str {
                match self { $(Self::$name => concat!($($remedy)?),)* }
            }
        }
    };
}

// === impl Reason ===

impl Reason {
    /// Returns the reason called `name`, if it is one of [`Self::FINDINGS`].
    pub fn of_finding(name: &str) -> Option<Self> {
        let mut findings = Self::FINDINGS.iter().copied();
        findings.find(|reason| reason.name() == name)
    }

    /// Returns the URL of this reason's section on the documentation site.
    pub fn documentation_url(self) -> String {
        let site = env!("CARGO_PKG_HOMEPAGE");
        let anchor = self.name().to_lowercase();
        format!("{site}/reference/findings.html#{anchor}")
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

reasons! { findings {
    // Control plane installation and health.
    ClusterUnreachable Critical
        "the Kubernetes API server did not respond, or denied all read requests",
        "run `kubectl version` with the same context, and check your kubeconfig, VPN and \
         credentials. If you can access only one namespace, select it with `-n`";
    ControlPlaneMissing Critical
        "the operator, sentry or injector is not installed. New pods either get no sidecar or get \
         a sidecar that cannot start",
        "install the control plane with `helm upgrade --install`, or scale the Deployment back up";
    ServiceNotReady Critical
        "a control plane service has pods that are not ready. The severity drops to warning if \
         enough pods are ready to keep the service working",
        "run `kubectl describe pod` on the affected pods, and look up the error in \
         docs/guides/troubleshooting.md";
    ServiceRestarting Warning
        "a control plane container has restarted repeatedly, and last failed within the past hour",
        "fix the cause that the message reports. If the container was OOMKilled, raise the \
         service's memory limit";
    VersionsMixed Warning
        "the services of one control plane run different versions. Either an upgrade did not \
         finish, or a Helm value overrides an image",
        "remove Helm values that override images, and run `helm upgrade` again";
    MutableImageTag Warning
        "a control plane image is not pinned to a version, so a restarted pod may run a different \
         version",
        "set the Helm value `global.tag` to a specific version";
    KubernetesTooOld Warning
        "the cluster runs a Kubernetes version before 1.30, on which Helm refuses to install or \
         upgrade Trilby",
        "upgrade to Kubernetes 1.30 or later";
    SchedulerMissing Warning
        "the cluster has an actor state store, but the scheduler is not installed. Apps that use \
         actor reminders, workflows or jobs need the scheduler",
        "set the Helm value `global.scheduler.enabled=true`";
    CrdsOutdated Warning
        "a CRD is older than the operator, so the API server drops newer fields from resources of \
         that kind",
        "set the Helm value `dapr_operator.crdUpdates.enabled=true`. If that value is already \
         set, check the operator's log for the field that blocks the update";
    ConversionFailing Critical
        "the API server cannot convert Subscriptions between API versions, so neither users nor \
         sidecars can read them",
        "check that the operator is ready, and read its log. The operator restores \
         `spec.conversion` in the Subscription CRD. Configure GitOps tools to ignore that field";

    // Sidecar injection webhook.
    WebhookMissing Critical
        "no admission webhook is registered for the injector, so new pods get no sidecar",
        "run `helm upgrade` to restore the MutatingWebhookConfiguration";
    WebhookUntrusted Critical
        "the API server does not trust the injector's certificate. Pods that request a sidecar \
         are rejected, or start without a sidecar",
        "check that the injector is ready, and read its log. The injector restores `caBundle` in \
         the MutatingWebhookConfiguration. Stop other tools from writing that field";
    InjectionOptional Warning
        "while the injector is unavailable, new pods start without a sidecar. These pods are not \
         replaced automatically",
        "to reject such pods, set the Helm value \
         `dapr_sidecar_injector.webhookFailurePolicy=Fail`. To evict them instead, set \
         `dapr_operator.watchInterval=5m`";
    NamespaceNotServed Critical
        "workloads request a sidecar but get none, because no injector webhook selects their \
         namespace",
        "fix the namespace's `trilby.dev/revision` label or the webhook's `namespaceSelector`";
    NamespaceServedTwice Warning
        "two control planes select the same namespace, so a pod may get its sidecar from either \
         control plane",
        "uninstall one control plane, or install it as a separate revision; see \
         docs/guides/revisions.md";
    PodSecurityViolated Critical
        "the injected sidecar violates the restricted Pod Security Standard. The namespace \
         enforces that standard, so Kubernetes rejects the pods",
        "set the Helm values `dapr_sidecar_injector.sidecarDropALLCapabilities=true` and \
         `dapr_sidecar_injector.sidecarRunAsNonRoot=true`";

    // Control plane availability and storage.
    SingleReplica Warning
        "a control plane service has only one replica, and more than 20 apps depend on it. If the \
         replica's node fails, sidecars cannot start for several minutes",
        "set the Helm value `global.ha.enabled=true`";
    ReplicasColocated Warning
        "too many pods of a control plane service run on the same node or in the same zone. If \
         that node or zone fails, the service becomes unavailable",
        "free up capacity on other nodes, then delete one of the pods to reschedule it. The Helm \
         value `global.ha.topologyKey` controls how pods are spread";
    NoDisruptionBudget Advice
        "a control plane service has no PodDisruptionBudget, so draining nodes may evict all of \
         its pods at the same time",
        "set the Helm value `global.ha.enabled=true`, which creates PodDisruptionBudgets";
    DrainBlocked Warning
        "the PodDisruptionBudget of a control plane service allows no evictions, even when all \
         pods are ready. The nodes of these pods cannot be drained",
        "set the Helm value `global.ha.disruption.maximumUnavailable`, or add replicas";
    NoResourceRequests Advice
        "a control plane service has no CPU or memory requests. On a busy node, its pods are \
         among the first to be throttled or evicted",
        "set `resources` for the service in the Helm values. The chart's values.yaml suggests \
         amounts";
    NoPriorityClass Advice
        "a control plane service has no priority class, so its pods may be evicted in favor of \
         app pods",
        "set the Helm value `global.priorityClassName=system-cluster-critical`";
    MemoryNearLimit Warning
        "a control plane service uses more than 90% of its memory limit, and will be OOM-killed \
         if it reaches the limit",
        "raise `resources.limits.memory` for the service in the Helm values";
    ActorTableLarge Warning
        "the actor placement table of a namespace is almost 4 MiB, the maximum size that sidecars \
         accept. If the table grows larger, all actor calls in the namespace fail",
        "move some apps that host actors to another namespace, or reduce the number of actor types";
    SchedulerInMemory Warning
        "the scheduler has no persistent volumes. If all scheduler pods terminate, all jobs, \
         reminders and workflows are lost",
        "back up the jobs, uninstall the release, delete old PVCs, and reinstall with \
         `dapr_scheduler.cluster.inMemoryStorage=false`; see docs/guides/scheduler-operations.md";
    SchedulerNotBackedUp Warning
        "the scheduler of a production installation has no scheduled backups. If its store is \
         lost, all jobs and reminders are lost",
        "set the Helm value `dapr_scheduler.backups.enabled=true`; see \
         docs/guides/disaster-recovery.md";
    TenantLimitsDisabled Advice
        "many namespaces share the scheduler, and one of them can fill its store or delay the jobs \
         of the others",
        "if the namespaces do not trust each other, check their usage and set the Helm value \
         `dapr_scheduler.tenantLimits.enabled=true`";
    ActorsMayRunTwice Advice
        "placement moves the actors of an unreachable sidecar at once. As with Dapr, an actor can \
         then run in two pods if its sidecar is cut off from placement, or if a call outlasts \
         placement's timeout of 8 seconds while another pod of the app starts",
        "set the Helm value `global.actors.unreachableHostTimeout=null`, which is the default. The \
         actors of a failed node are then unavailable for up to 40 seconds";
    NoActorLease Warning
        "a sidecar that can host actors gets no lease from placement. If it is cut off, or if the \
         node of placement's leader fails, its actors can run twice",
        "run daprd 1.18.5 to 1.19, with the version in the image's tag, and keep \
         `dapr.io/actors-disseminate-timeout` at 10 seconds or more";
    SchedulerVolumeSmall Warning
        "a scheduler volume is smaller than the recommended 16Gi. When the volume is full, the \
         scheduler rejects new jobs. Before 1.17.7, Dapr's chart requested only 1Gi",
        "expand the scheduler's PVCs to 16Gi with `kubectl edit pvc`, if their StorageClass \
         allows expansion";
    StorageClassNotFound Critical
        "a scheduler pod stays Pending, because the StorageClass of its PVC is unset or does not \
         exist",
        "if the PVC has no StorageClass, mark a StorageClass as the cluster default. Otherwise, \
         uninstall the release, delete the PVCs, and reinstall with an existing StorageClass. See \
         docs/guides/scheduler-operations.md";
    SchedulerVolumeNotExpandable Advice
        "the StorageClass of the scheduler's volumes does not allow volume expansion",
        "set `allowVolumeExpansion: true` on the StorageClass, if its driver supports expansion. \
         For a new installation, you can choose another class with \
         `dapr_scheduler.cluster.storageClassName`";
    SchedulerVolumeOutdated Warning
        "the scheduler stores its jobs in PostgreSQL, but a volume of its former etcd still \
         exists. The outdated jobs on that volume would fire if the scheduler used etcd again",
        "if the jobs were moved to PostgreSQL, delete the PVC; see \
         docs/guides/scheduler-postgresql.md";
    SchedulerPaused Critical
        "the scheduler is paused for a move to another job store, so it accepts and fires no jobs",
        "finish the move, and then set the Helm value `dapr_scheduler.paused=false`; see \
         docs/guides/scheduler-postgresql.md";
    DatabaseUnavailable Critical
        "a scheduler replica cannot use its PostgreSQL database, so it accepts and fires no jobs",
        "follow the message; the scheduler recovers without a restart";
    DatabaseNotDurable Warning
        "the scheduler's PostgreSQL database can lose acknowledged jobs in a crash or a failover",
        "follow the message; see docs/guides/postgresql-operations.md";

    // Certificates and trust.
    CaExpiring Warning
        "the control plane's root certificate expires within 60 days, and no replacement exists. \
         After the certificate expires, sidecars cannot communicate with each other",
        "install a new CA. If sentry or the Dapr CLI generated the CA, you can enable automatic \
         rotation instead. See docs/guides/manage-ca.md";
    TrustAnchorsExpiring Warning
        "running sidecars trust only root certificates that expire within 60 days. A sidecar \
         loads new root certificates only when its pod restarts",
        "restart the workload. To restart workloads automatically, set the Helm value \
         `global.sidecarRollouts.enabled`. If the rollout is paused or halted, run \
         `trilby rollout resume`";
    RotationDisabled Warning
        "automatic CA rotation is disabled, so the control plane's certificates are not renewed \
         before they expire",
        "set the Helm value `dapr_sentry.rotation.enabled=true`";
    MutualTlsDisabled Warning
        "mTLS is disabled, so traffic between sidecars is unencrypted and unauthenticated",
        "set the Helm value `global.mtls.enabled=true`, then restart the workloads";
    SigningFailing Warning
        "sentry is rejecting many certificate requests. Without a certificate, a sidecar cannot \
         connect to other sidecars or to the control plane",
        "run `kubectl logs` on the sentry pods to see which clients are rejected and why";
    TrustBundleRepaired Warning
        "another client keeps overwriting the ConfigMap with the root certificates, and sentry \
         keeps restoring the ConfigMap",
        "identify the client with `kubectl get configmap dapr-trust-bundle --show-managed-fields \
         -o yaml`. If it is a GitOps tool, let it apply objects instead of replacing them";
    IssuerKeyInRelease Warning
        "the CA's private key is set in the Helm values, so Helm stores the key in every revision \
         of the release. If an upgrade omits that value, Helm deletes the key from the Secret",
        "store the CA directly in the Secret `dapr-trust-bundle`, and remove `dapr_sentry.tls` \
         from the Helm values; see docs/guides/manage-ca.md";
    ClockSkewed Warning
        "a node's clock differs from that of the API server or of a scheduler replica. New \
         certificates and tokens may be invalid on that node, and jobs may run early or late",
        "synchronize the node's clock with NTP";

    // Sidecar presence and health.
    SidecarMissing Critical
        "pods request a sidecar but are running without one. Either the injector was unavailable, \
         or the account that created the pods is not allowed to use the injector",
        "restart the workload. If the sidecar is still missing, add the account that creates the \
         pods to `dapr_sidecar_injector.allowedServiceAccounts`. The injector's log names it";
    SidecarCrashing Critical
        "the daprd sidecar fails to start or keeps crashing. The message shows daprd's last error",
        "fix the error that the message shows. The most common cause is a misconfigured \
         Component, for example a wrong address";
    SidecarWaitingForApp Critical
        "the daprd sidecar is still not ready after two minutes, usually because the app is not \
         listening on the configured port",
        "set `dapr.io/app-port` to the port that the app listens on, or remove the annotation if \
         the app has no port";
    ClusterDnsMissing Warning
        "pods use the DNS servers of their node, so daprd cannot resolve the names of the control \
         plane. The severity rises to critical if a sidecar fails to start",
        "set `dnsPolicy: ClusterFirstWithHostNet` in a pod spec with `hostNetwork`. Otherwise, set \
         `dnsPolicy: ClusterFirst`";
    SidecarPortConflict Warning
        "another container or process uses a port on which daprd listens, so one of the two fails \
         to start. The severity rises to critical if a pod fails",
        "move daprd's port with `dapr.io/metrics-port`, `dapr.io/grpc-port` or \
         `dapr.io/internal-grpc-port`. Ports 3500 and 3501 cannot be moved";
    ServiceAccountTokenMissing Warning
        "the pod or its ServiceAccount sets `automountServiceAccountToken: false`, but daprd's \
         built-in secret store needs the token. The severity rises to critical if a sidecar crashes",
        "set `dapr.io/disable-builtin-k8s-secret-store` to \"true\", or set \
         `automountServiceAccountToken: true` in the pod spec";
    JobNeverCompletes Warning
        "the app containers of a Job have exited, but the sidecar keeps the pod running, so the \
         Job never completes",
        "set `dapr.io/enable-native-sidecar: \"true\"` in the pod template. Alternatively, make \
         the app call the sidecar's /v1.0/shutdown endpoint";
    NoSidecarResources Advice
        "sidecars have no memory limit, so they can use all of their node's memory",
        "set the `dapr.io/sidecar-memory-limit` annotation on the workload. To set a limit for \
         all workloads, use the Helm value `dapr_sidecar_injector.sidecarDefaults`";
    NoGoMemoryLimit Advice
        "sidecars have a memory limit but no `GOMEMLIMIT`, so they may be OOM-killed before the \
         Go garbage collector frees memory",
        "set `GOMEMLIMIT` to 90% of the memory limit in the `dapr.io/env` annotation, for example \
         `GOMEMLIMIT=230MiB`";
    SidecarUnreachable Advice
        "a sidecar's metadata could not be read, so three checks were skipped for its app: \
         ResourceNotLoaded, ActorStoreMissing and DuplicateSubscription",
        "allow traffic to port 3501 of the pods. `trilby check` connects through the API server, \
         and a console in the cluster connects directly";
    SidecarOutdated Warning
        "some sidecars run an older daprd than the version that the control plane injects. The \
         severity drops to advice if only the patch version differs",
        "restart the workload";
    SidecarTooNew Warning
        "some sidecars run a newer daprd than the version that the control plane injects. Unless \
         `dapr.io/sidecar-image` pins their image, they are downgraded when their pods are replaced",
        "set the Helm value `dapr_sidecar_injector.image.name` to the newer image before the pods \
         are replaced";
    SidecarWillLoseFeature Critical
        "an app uses a feature of its current daprd version, but its new pods get an older version \
         that lacks the feature. Any restart can then stall workflows, weaken an access rule or \
         keep daprd from starting",
        "set the Helm value `dapr_sidecar_injector.image.name` to the daprd version that the app \
         runs. To downgrade instead, first stop using the feature and let running workflows finish";

    // Workloads and their annotations.
    FailedCreate Critical
        "the API server rejects the pods of a workload that uses a sidecar",
        "fix the cause that the message reports. Common causes are invalid resource requests or \
         limits for the sidecar, and an exceeded quota";
    InvalidAnnotation Warning
        "a Dapr annotation is invalid or has no effect. The severity rises to critical if the \
         annotation prevents a pod or sidecar from starting",
        "fix the annotation in the pod template";
    AnnotationDeprecated Advice
        "an annotation is deprecated. It still works, but a future Dapr release may remove it",
        "replace the annotation with the one that the message suggests";
    ConfigurationNotFound Critical
        "the `dapr.io/config` annotation refers to a Configuration that does not exist in the \
         namespace. daprd cannot start without that Configuration",
        "create the Configuration, or fix the `dapr.io/config` annotation";
    ServiceNameTaken Warning
        "the operator cannot create an app's Service, because an unrelated Service already uses \
         the name `<app-id>-dapr`",
        "delete the conflicting Service, or change `dapr.io/app-id`";
    AppUnreachable Critical
        "an app has ready sidecars, but the Service `<app-id>-dapr` is missing or selects none of \
         them. Service invocation of the app fails",
        "read the workload's Events: `ServiceRejected` has the API server's reason. Without an \
         Event, check that the operator is running. For an Argo Rollout, set \
         `global.argoRolloutServiceReconciler.enabled`";
    GracePeriodTooShort Warning
        "the pod's termination grace period is shorter than the time that daprd needs to shut \
         down. Kubernetes can kill daprd early, which loses in-flight calls and messages",
        "raise `terminationGracePeriodSeconds` in the pod template, or lower \
         `dapr.io/block-shutdown-duration` or `dapr.io/graceful-shutdown-seconds`";
    NoShutdownDelay Advice
        "a Deployment that receives calls has no shutdown delay, or only the default of 2 seconds. \
         Other sidecars cache the addresses of its pods, so some calls can fail whenever a pod is \
         replaced",
        "set `trilby.dev/shutdown-delay-seconds: \"25\"` in the pod template. The delay also \
         postpones restarts after a failed liveness probe, and uses up a shortened grace period, as \
         on spot nodes. To decline the delay, set the annotation to \"0\"";

    // Dapr resources and their references.
    CanaryDisabled Advice
        "a changed Component reaches all replicas of an app at once. If the Component fails to \
         load, all of their sidecars exit",
        "set the Helm value `dapr_operator.canary.enabled=true`. One sidecar then loads each change \
         first, and the others follow 12 seconds later";
    AccessConditionIgnored Warning
        "a WorkflowAccessPolicy uses `requires`, which sidecars before 1.19 ignore. These sidecars \
         allow the operation even if the condition is not met",
        "upgrade the sidecars to 1.19 or later, or remove the rule until then";
    SidecarStartFails Critical
        "an error in the resource prevents daprd from starting. Running sidecars may exit when \
         they reload the resource",
        "fix the field that the message reports";
    ProtectionIneffective Critical
        "a resource or an annotation asks for encryption or restricts access, but daprd would run \
         without that protection. Trilby withholds or corrects the resource, or does not start \
         daprd. Running sidecars keep the version that they have. Dapr's control plane lets daprd \
         run unprotected",
        "fix the setting that the message reports";
    SidecarStartMayFail Warning
        "the resource may prevent daprd from starting, depending on the daprd version or the \
         available pluggable components",
        "fix the field that the message reports";
    InvalidFieldsIgnored Warning
        "the resource has invalid fields, so daprd starts but ignores part of the resource",
        "fix the field that the message reports";
    ResourceNotLoaded Critical
        "a sidecar has not loaded a Component that its app may use, so calls to the Component \
         fail. Either the Component failed to initialize and has `ignoreErrors` set, or the \
         sidecar needs a restart to load it",
        "fix the error in daprd's log, and restart the workload if the Component is still not \
         loaded";
    ResourceNeverLoaded Advice
        "the Component's namespace has no Dapr apps. No sidecar loads the Component, so mistakes \
         in the Component go unnoticed",
        "move the Component to the namespace of its app, or delete it";
    ActorStoreMissing Critical
        "an app hosts actors or runs workflows but has no actor state store, so its actors and \
         workflows fail. Since daprd 1.18.3, that includes actors that keep no state",
        "choose one state store that the app can use, and add `actorStateStore: \"true\"` to its \
         `spec.metadata`. If daprd is older than 1.18.3, restart the workload";
    WorkflowStalled Warning
        "a running workflow has not changed for 30 seconds, and has no pending activity, child \
         workflow or timer. It has stalled, unless it waits for an external event",
        "raise an event for which the workflow does not wait, with `POST \
         /v1.0/workflows/dapr/INSTANCE_ID/raiseEvent/revive` or in `trilby console`. If the \
         workflow still does not continue, terminate it and start it again";
    SecretNotFound Critical
        "a resource or annotation refers to a Secret that does not exist. New sidecars either \
         fail to start or start without the resource",
        "create the Secret, or fix the reference";
    SecretKeyNotFound Critical
        "a Secret does not contain the key that a resource or annotation refers to. Sidecars \
         fail to start, run without the resource, or get an empty value",
        "add the key to the Secret, or fix the reference";
    SecretForbidden Critical
        "a resource refers to a Secret that the operator is not allowed to read, so sidecars run \
         without the resource",
        "grant the `dapr-operator` service account `get` permission on the Secret";
    SecretStoreNotFound Critical
        "`auth.secretStore` refers to a secret store that does not exist in the namespace, so \
         sidecars keep waiting for the store",
        "create the secret store Component, or fix the name in `auth.secretStore`";
    AppNotFound Advice
        "the `scopes` of a resource list an app ID that does not exist in the namespace",
        "fix the entry in `scopes`, or the app's `dapr.io/app-id` annotation";
    MiddlewareNotFound Critical
        "a Configuration refers to an HTTP middleware Component that is not available to the app. \
         daprd silently skips such middleware. If the middleware can reject requests, Trilby's \
         operator keeps new sidecars from starting",
        "create the Component, or fix the name and type of the handler in the Configuration";
    PubsubNotFound Critical
        "a subscription refers to a pub/sub Component that is not available to the app, so no \
         messages are delivered",
        "fix `spec.pubsubname`, create the Component, or add the app to the Component's `scopes`";
    DuplicateSubscription Warning
        "an app subscribes to the same topic twice, and daprd uses only one of the subscriptions. \
         Subscriptions can come from the app's code or from Subscription resources",
        "remove one of the two subscriptions";
    NoAppPort Critical
        "an app has a Subscription but no app port, so daprd cannot deliver messages to it",
        "set `dapr.io/app-port` in the pod template";
    NoDeadLetterTopic Advice
        "a Subscription has no dead letter topic. If the app fails to process a message, the \
         message is dropped or redelivered indefinitely",
        "set `spec.deadLetterTopic` in the Subscription";
    InMemoryComponent Warning
        "a Component keeps its data in the memory of each sidecar. The data is not shared between \
         pods, and is lost when a pod restarts",
        "use an external state store or message broker. In-memory components are intended for \
         testing";
    PlaintextSecret Warning
        "a Component contains a password or key in plain text, visible to every user who can read \
         Components",
        "move the value to a Secret, and refer to it with `secretKeyRef`";
    NoScopes Advice
        "a Component has no `scopes`, so every app in the namespace loads it and can use it",
        "list the apps that need the Component in its `scopes`";
    MetricsCardinalityHigh Warning
        "daprd records separate metrics for each URL path. If paths contain IDs, the memory usage \
         of daprd and Prometheus keeps growing",
        "in the Configuration's HTTP metrics settings, set `pathMatching` to patterns such as \
         /orders/{id}, or set `increasedCardinality: false`";
    PolicyWithoutTarget Warning
        "a Resiliency policy or a secret scope targets an app or Component that does not exist, so \
         it has no effect",
        "fix the name in `spec.targets` or `spec.secrets.scopes`";
    NoResiliency Advice
        "a namespace has no Resiliency resource, so calls between its apps have no timeouts and \
         use only daprd's built-in retries",
        "create a Resiliency resource with timeout and retry policies";
    MetricsDisabled Advice
        "metrics are disabled for a control plane service or a sidecar, so it cannot be monitored",
        "for the control plane, set the Helm value `global.prometheus.enabled=true`. For a \
         sidecar, remove the `dapr.io/enable-metrics` annotation";
    TraceSamplingHigh Advice
        "every call is traced, which adds latency and storage costs under heavy traffic",
        "lower `spec.tracing.samplingRate` in the Configuration, for example to 0.01";

    // Shared instances.
    InstancesNotReady Critical
        "an app cannot use Dapr, because its shared instance (the daprd that all its pods share) \
         has had no ready pods for two minutes",
        "run `kubectl describe` on the pods that the message identifies";
    AppNotReady Critical
        "pods that use a shared instance cannot receive calls. Their app crashes, does not listen \
         on the configured port, or has not reached the instance for two minutes",
        "fix the error that the message shows. Set `dapr.io/app-port` to the port that the app \
         listens on, or remove the annotation if the app has no port";
    RelayCrashing Critical
        "the container `trilby-relay`, which connects a pod to its shared instance, fails to \
         start or keeps crashing. The app in that pod cannot use Dapr",
        "fix the error that the message shows. The log of the container has the details";
    PodsRejected Critical
        "an app cannot use Dapr, because Kubernetes refuses to create the pods of its shared \
         instance",
        "fix the cause that the message quotes. For a ResourceQuota, raise the quota or set \
         `spec.resources` on the SharedInstance";
    SomePodsRejected Warning
        "a shared instance cannot scale up or finish an update, because Kubernetes refuses to \
         create more pods",
        "fix the cause that the message quotes. An update needs quota for one additional pod";
    CallsFailing Warning
        "a shared instance has ready replicas, but has failed calls to the Dapr API within the last \
         minute",
        "fix the cause that the message names. The condition recovers a minute after the last such \
         call";
    UpdateStalled Warning
        "the new replicas of a shared instance have not become ready for ten minutes. The old \
         replicas keep serving with their old settings",
        "check the status of the instance's newest pod, and read the log of its container daprd";
    ObjectRejected Critical
        "Kubernetes refuses an object of a shared instance or an API key, for example because of \
         a ResourceQuota or an admission policy",
        "fix the cause that the message quotes";
    InvalidSpec Critical
        "a SharedInstance has invalid settings, so its pods cannot be created and its app cannot \
         use Dapr",
        "fix the setting that the message reports";
    NameTaken Critical
        "a shared instance cannot be created or updated, because unrelated objects already use \
         the names that it needs",
        "delete or rename the conflicting objects, or choose another app ID";
    AppIdTaken Warning
        "two SharedInstances have the same app ID, and only the older one is used",
        "delete one of the SharedInstances, or recreate it with a different `spec.appId`";
    SettingsConflict Warning
        "workloads that share one daprd have conflicting annotations. The annotations of the \
         oldest workload apply",
        "use the same annotations on all of the workloads, or give each workload its own app ID";
    SidecarWithSameAppId Warning
        "some workloads of an app use sidecars, while other workloads, a SharedInstance or an API \
         key with the same app ID need a shared instance",
        "set `trilby.dev/mode` to the same shared mode on all workloads with that app ID, or use \
         different app IDs";
    SharedModeRefused Critical
        "a workload names a shared mode, but one of its settings or Components cannot work on a shared \
         instance, so the injector rejects its new pods, or gives them sidecars if the app would lose \
         pods",
        "change the setting that the message names, or set `trilby.dev/mode` to `sidecar`";
    CapacityLimited Advice
        "a setting gives an app on a shared instance less capacity or availability than sidecars \
         would",
        "make the change that the message names, or set `trilby.dev/mode` to `sidecar`";
    SidecarFallback Advice
        "the default mode of the namespace or the cluster is a shared mode, but one of the workload's \
         settings or Components cannot work on a shared instance, so its new pods get sidecars",
        "change the setting that the message names, or set `trilby.dev/mode` to `sidecar` on the pod \
         template. Restart the workload if its pods still use a shared instance";

    // API keys and connected clients.
    ApiKeyNotReady Critical
        "an API key is not issued or its shared instance is not ready, so its clients cannot use Dapr",
        "fix the cause that the message reports";
    ApiKeyNotExposed Warning
        "the Gateway does not route to an API key's app, so clients outside the cluster cannot reach it",
        "fix the cause that the message reports. `kubectl describe httproute` has the Gateway's details";
    ApiKeyCannotReceive Warning
        "an API key has `spec.receive`, but its clients cannot receive the app's calls as it specifies",
        "fix the cause that the message reports, or remove `spec.receive`";
    ApiKeyExpiring Warning
        "an API key expires soon. Its requests are refused from then on",
        "create a new key for its clients, or raise `spec.expiresAfter`";
    ApiKeyExpired Advice
        "an API key has expired. It still counts toward the limit of 100 keys per app",
        "delete the key with `trilby key revoke`";
    ApiKeyNeverExpires Advice
        "an API key does not expire, so a leaked copy works until the key is deleted",
        "set `spec.expiresAfter`, and replace the key before it expires";
    ApiKeyUnrestricted Warning
        "an API key may invoke any URL. Its clients can reach every address that daprd can reach, \
         including the cloud's metadata service",
        "remove `Urls` from `spec.allow`, and create an HTTPEndpoint for each server that the app calls";
    ClientConnected Advice
        "a process outside the cluster is connected with `trilby connect`, and can receive an app's calls",
        "if the client is not expected, revoke its key or its permission to forward ports";
    ClientReplacesPods Warning
        "a process outside the cluster receives all calls of an app, and the app's pods receive none",
        "stop `trilby connect --replace` on the client, or revoke its key";

    // Sidecar rollouts.
    SidecarVulnerable Warning
        "a workload runs a daprd release that has a known vulnerability",
        "upgrade the sidecar image and restart the workload. To restart all workloads \
         automatically, set the Helm value `global.sidecarRollouts.enabled`";
    SidecarRolloutHalted Warning
        "the sidecar rollout has halted, usually because too many restarts failed. The remaining \
         workloads keep their image",
        "fix the cause and run `trilby rollout resume`, or return to the previous image with \
         `helm rollback`";

    // Service meshes.
    ControlPlaneInMesh Warning
        "pods of the control plane are in a service mesh. If the mesh requires mTLS, the API server \
         cannot reach the webhooks, and no Dapr pod can be created. Behind a proxy container, all \
         clients also share one client's rate limits",
        "set the Helm value `global.serviceMesh.excludeControlPlane` to true, and remove the labels \
         and annotations that add the pods to the mesh";
    MeshProxyStopsEarly Warning
        "a mesh's proxy container can exit during the pod's shutdown delay. Calls to and from the \
         pod then fail until the delay is over",
        "restart the workload. If the proxy has its own preStop hook, make the proxy a native sidecar";
    MeshProxyBlocksStart Critical
        "a mesh's proxy container waits for the startup probe of daprd, but the probe can depend on \
         the proxy. The pod then never starts",
        "create the pod again. If the problem remains, make the proxy a native sidecar";
    MeshProxyBlocksJob Warning
        "the app containers of a Job have exited, but a mesh's proxy container keeps the pod \
         running, so the Job never completes",
        "make the app stop the proxy, or make the proxy a native sidecar";
    MeshNeedsMutualTls Warning
        "sidecars in an Istio mesh call each other without Dapr's mTLS. Istio routes such calls by \
         host name, but daprd calls IP addresses, so the calls can fail if the mesh requires mTLS",
        "set the Helm value `global.mtls.enabled` to true, and restart the workload";
    AmbientTrafficBlocked Critical
        "the NetworkPolicy of a shared instance blocks the traffic and the probes that Istio's \
         ambient mode redirects",
        "set the Helm value `global.serviceMesh.ambient` to true";

    // Security.
    ApiExposed Critical
        "the sidecar's API listens on all addresses and requires no token, so any pod in the \
         cluster can impersonate the app",
        "set the `dapr.io/api-token-secret` annotation, or remove \
         `dapr.io/sidecar-listen-addresses`";
    DebugEnabled Warning
        "daprd's debugger or profiler is enabled. Any client that reaches the debug or profiling \
         port can read the app's messages and secrets",
        "remove the `dapr.io/enable-debug` and `dapr.io/enable-profiling` annotations";
    DefaultAccountReadsSecrets Warning
        "pods that use the `default` service account can read all Secrets in their namespace. \
         Dapr's chart grants this permission by default",
        "set the Helm value `dapr_rbac.secretReader.enabled=false`. Then grant a Role to the \
         service account of each app that needs Secrets";
    PlacementStateExposed Warning
        "placement serves /placement/state without authentication, so any pod can list the actor \
         hosts and actor types",
        "set the Helm value `dapr_placement.metadataTokenSecret` to require a token, or set \
         `dapr_placement.metadataEnabled=false`";
    MetadataWritable Advice
        "a namespace has no NetworkPolicy. Through port 3501, any pod in the cluster can modify \
         the metadata of the namespace's older sidecars, and exhaust their memory",
        "upgrade the sidecar image, or create a NetworkPolicy that opens port 3501 only to the \
         console. Keep the apps' own ports and sidecar port 50002 open";
    NoApiToken Advice
        "the sidecar's API requires no token, so any process in the pod can use it",
        "set the `dapr.io/api-token-secret` annotation, and make the app send the token in the \
         dapr-api-token header";
    NoAppToken Advice
        "the app has no token for authenticating its sidecar. Any client that reaches the app's \
         port can impersonate the sidecar",
        "set the `dapr.io/app-token-secret` annotation, and make the app verify the token in the \
         dapr-api-token header";
    CallsUnrestricted Advice
        "an app has no access control policy, so every app in the trust domain can invoke it",
        "set `spec.accessControl` in the app's Configuration. The `dapr.io/config` annotation \
         contains the name of that Configuration";
    SecretsUnrestricted Advice
        "apps have unrestricted access to all secrets in a secret store",
        "set `spec.secrets.scopes` in each app's Configuration. The `dapr.io/config` annotation \
         contains the name of that Configuration";

    // Planned upgrades (`trilby check --to`).
    ReleaseSkipped Warning
        "the upgrade skips a minor release. Such upgrades are not tested",
        "upgrade one minor release at a time";
    SidecarsTooOld Warning
        "after the upgrade, sidecars would be more than one minor release behind the control \
         plane. That combination is not tested",
        "restart the workloads before the upgrade to update their sidecars";
    SidecarsWillBeDowngraded Critical
        "after the upgrade, new pods would get an older minor version of daprd. Workflows can then \
         stall or address the wrong app, and calls to newer APIs fail. The severity drops to a \
         warning if the values for Trilby's chart name the older image",
        "set `dapr_sidecar_injector.image.name` to the full reference of the daprd image that the \
         apps run now";
    SchedulerWillStop Critical
        "the new Helm values disable the running scheduler, so jobs, reminders and workflows \
         would stop",
        "set the Helm value `global.scheduler.enabled=true`";
    SchedulerCannotScale Critical
        "a migration from or to Dapr changes the number of scheduler replicas, but Dapr's \
         scheduler does not support scaling. The scheduler's etcd would lose its quorum or split \
         into two clusters",
        "run three replicas during the migration, and scale only while Trilby's scheduler runs. \
         See docs/guides/migrate.md";
    SchedulerStoreChanges Critical
        "the upgrade would switch the scheduler between etcd and PostgreSQL, which does not move \
         the jobs. Dapr's scheduler supports only etcd",
        "keep the current value of `dapr_scheduler.postgres.secretName`, or first move the jobs; \
         see docs/guides/scheduler-postgresql.md";
    ResourceWillBeIgnored Critical
        "an existing resource would stop having any effect, because the target release does not \
         support resources of that kind",
        "stop using the resource before the upgrade, or choose a release that supports it";
    VolumeClaimsDiffer Critical
        "the new Helm values do not match the volume claim templates of a StatefulSet, which \
         Kubernetes does not allow to change. The finding is a warning if the chart keeps the \
         existing template. Otherwise, the upgrade fails",
        "for the scheduler, set the Helm values to the existing template, and enlarge the volumes \
         separately. For placement, delete the StatefulSet with `--cascade=orphan` right before \
         the upgrade. See docs/guides/migrate.md";
    ValueIgnored Warning
        "the new Helm values contain a key that has no effect in Trilby's chart. With \
         `global.strictValues=true`, Helm rejects the upgrade",
        "correct or remove the key. For the valid names, see docs/reference/values.md";
    SidecarImageNotMirrored Warning
        "the new Helm values change `global.registry`, which does not apply to the sidecar image. \
         If the nodes cannot reach ghcr.io, new app pods cannot start",
        "set `dapr_sidecar_injector.image.name` to the full reference of a daprd image that the \
         nodes can pull";
    RollbackImpossible Critical
        "the trust bundle contains Ed25519 keys. Dapr releases before 1.17.7 cannot read these \
         keys, so sentry would fail to start",
        "choose Dapr 1.17.7 or later as the target release";
    TrustBundleWillBeEmptied Critical
        "the new Helm values omit the CA certificates that the current values contain. Helm would \
         empty the trust bundle, and Dapr's sentry would generate a root certificate that no \
         running sidecar trusts",
        "copy `dapr_sentry.tls.root.certPEM`, `dapr_sentry.tls.issuer.certPEM` and \
         `dapr_sentry.tls.issuer.keyPEM` to the new Helm values";

    UnknownReasonIgnored Warning
        "the `trilby.dev/ignore` annotation contains a name that does not match any finding",
        "fix the name in the annotation. For the valid names, see docs/reference/findings.md";
} others {
    // Any object.
    Resolved Info
        "a problem that an earlier Event reported is gone";

    // Sidecar rollouts: the phases of a rollout. `SidecarRolloutHalted` is a finding.
    SidecarRolloutProgressing Info
        "workloads are restarting for a sidecar rollout, or are about to restart";
    SidecarRolloutWaiting Info
        "a sidecar rollout has workloads left, but none of them can restart now";
    SidecarRolloutPaused Info
        "a user has paused the sidecar rollout, so no further workload restarts for any cause";
    SidecarRolloutAborted Info
        "a user has aborted the sidecar rollout, so updated workloads return to the previous image";
    SidecarRolloutComplete Info
        "the sidecar rollout is complete, so its image is the default for new pods";

    // Sidecar rollouts: the restart of a workload.
    SidecarUpgradeStarted Info
        "the workload is restarting with the new sidecar image";
    SidecarUpgraded Info
        "the workload has passed all health gates with the new sidecar image";
    SidecarUpgradeAborted Info
        "the workload is returning to the previous sidecar image, because a user aborted the rollout";
    SidecarUpgradeFailed Warning
        "the workload failed a health gate with the new sidecar image. It is rolled back, and its \
         app keeps the previous image",
        "fix the cause and run `trilby rollout resume`, or return to the previous image with \
         `helm rollback`";
    SidecarRolledBack Info
        "all pods of the workload use its previous pod template again";
    RollbackFailed Warning
        "the previous pod template of a workload could not be restored, or its pods did not become \
         ready. The rollout controller no longer supervises the workload",
        "check the workload's pods and Events. If the API server rejected the rollback, run \
         `kubectl rollout undo`";
    RestartedForTrustAnchors Info
        "the workload is restarting, because the root certificates of its sidecars expire soon";
    RestartStalled Warning
        "the new pods of a workload did not become ready after a restart for new root certificates \
         or for an aborted rollout. Such a restart is not rolled back. If several restarts stall, \
         the rollout halts",
        "check the workload's pods and Events. Fix the cause, and run `trilby rollout resume`";
    RestartRejected Warning
        "the API server did not accept the change of a pod template, so the rollout skips the workload",
        "allow the change in the admission policy that the message names, and restart the workload \
         after the rollout";
    WorkloadFailed Warning
        "the new pods of a workload cannot run for a reason other than their sidecar. The rollout \
         rolls the workload back and skips it",
        "fix the cause that the message reports, and restart the workload after the rollout";
    AnnotationReverted Warning
        "another client removed or changed the annotation `trilby.dev/sidecar-revision`, so the \
         rollout skips the workload",
        "configure your GitOps tool to ignore the field manager `trilby-rollouts`";

    // Sidecar rollouts: the causes of a halt, in addition to `SidecarCrashing`.
    SidecarCannotStart Warning
        "the kubelet could not start the new daprd for one minute, for example because the image \
         cannot be pulled",
        "correct the image or its pull secret, and run `trilby rollout resume`";
    SidecarDegraded Warning
        "a new sidecar lacks a Component, subscription, actor type or control plane connection that \
         the old sidecar had",
        "find the cause in daprd's log. Fix it and run `trilby rollout resume`, or run `helm rollback`";
    SidecarUnresponsive Warning
        "a new sidecar does not serve its metadata, although the old sidecar did",
        "check daprd's log, and that the rollout controller may connect to port 3501. Then run \
         `trilby rollout resume`";
    PodNotReady Warning
        "a pod with the new sidecar did not become ready before the progress deadline",
        "fix the cause or, if the app starts slowly, raise the Helm value \
         `global.sidecarRollouts.progressDeadline`. Then run `trilby rollout resume`";
    ErrorRateIncreased Warning
        "with the new sidecar, the share of failed calls rose by more than 5 percentage points",
        "if the errors have another cause, run `trilby rollout resume`. Otherwise, run `helm rollback`";
    UnexpectedImage Warning
        "the injector gave a new pod a sidecar image that the rollout did not select",
        "check in the injector's log that it can read the ConfigMap `dapr-sidecar-images`, and run \
         `trilby rollout resume`";
    TooManyExcluded Warning
        "too many restarts were rejected, were reverted or failed. The rollout skips a namespace \
         after 100 such workloads, and halts after 500 in the cluster",
        "fix the cause that `status.excluded` of the SidecarRollout reports, and run \
         `trilby rollout resume`";
    RolloutStatusLost Warning
        "the SidecarRollout lost its status before the rollout was complete, as in a restore from a \
         backup. The rollout halted, because the image may have failed before",
        "wait until the workloads are restored. Then run `trilby rollout resume` or `helm rollback`";

    // Sidecar rollouts: the reasons why an outdated workload does not restart.
    OutsideWindow Info
        "the maintenance window of the workload is closed. The rollout waits until it opens";
    InvalidWindow Warning
        "the rollout skips the workload, because its maintenance window is not valid",
        "fix the annotation `trilby.dev/restart-window` of the pod template or the namespace";
    DisruptionBudgetTooStrict Warning
        "the rollout skips the workload, because a restart would remove a pod, and a \
         PodDisruptionBudget allows no disruption even if all pods are ready",
        "relax the budget, or let the update strategy add a pod before it removes one";
    DisruptionBudgetExhausted Warning
        "pods of the workload's PodDisruptionBudget are unavailable. The workload restarts when the \
         budget allows it, and the rollout does not wait for it",
        "make all pods of the budget ready, or relax the budget";
    WorkloadPaused Info
        "the Deployment is paused. It restarts after it is resumed, and the rollout does not wait for it";
    WorkloadRolling Info
        "another update of the workload is in progress. The workload restarts afterward, and the \
         rollout does not wait for it";
    WorkloadNotReady Warning
        "some pods of the workload are not ready. The workload restarts when they are, and the \
         rollout does not wait for it",
        "run `kubectl describe pod` on the pods that are not ready";
    OptedOut Info
        "the rollout skips the workload, because its maintenance window is `never`";
    ImagePinned Advice
        "the rollout skips the workload, because the annotation `dapr.io/sidecar-image` selects its image",
        "update or remove the annotation on the pod template or the namespace";
    OnDeleteStrategy Advice
        "the rollout skips the workload, because the update strategy `OnDelete` does not replace pods",
        "delete the workload's pods after the rollout";
    RecreateStrategy Advice
        "the rollout skips the workload, because the update strategy `Recreate` stops all pods first",
        "restart the workload after the rollout, at a time when it may be down";
    UpdatePartitioned Advice
        "the rollout skips the StatefulSet, because its update strategy replaces only some pods",
        "remove `partition` from the update strategy";
    RestartCausesDowntime Advice
        "the rollout skips the workload, because a rolling update would leave no ready pod, as in a \
         StatefulSet with one replica",
        "add a replica or lower `maxUnavailable`, or restart the workload after the rollout";
    BarePod Advice
        "the rollout skips the pod, because no controller would replace it",
        "delete the pod and create it again after the rollout";
    JobNotRestarted Info
        "the rollout skips the Job, which runs to completion. Its next run gets the default image";
    UnsupportedKind Advice
        "the rollout skips the workload, because it is not a Deployment, StatefulSet or DaemonSet",
        "restart the workload after the rollout";

    // Shared instances and API keys.
    UnknownMode Critical
        "the `trilby.dev/mode` of a workload is not valid, so the injector rejects its pods",
        "set the annotation to `sidecar`, `shared-deployment` or `shared-daemonset`";
    InvalidAppId Critical
        "a workload requests a shared instance, but its app ID is missing or cannot be used in the \
         names of the instance's objects",
        "set `dapr.io/app-id` to a short DNS label";
    ServiceAccountDiffers Advice
        "a workload has its own service account, but the daprd of its shared instance runs as \
         another one, so Components cannot use the workload's cloud identity or permissions",
        "set `spec.serviceAccountName` on the SharedInstance, and `spec.podLabels` if the cloud's \
         workload identity needs a label";
    InstancesReady Info
        "at least one replica of a shared instance is ready";
    Updating Info
        "a shared instance is ready, but some of its replicas still have their old settings";
    Starting Info
        "the replicas of a shared instance are being created, or an API key waits for its shared \
         instance to be ready";
    Idle Info
        "no workload or valid API key uses a shared instance, so it has no pods. It keeps its \
         settings for a later API key";
    NoInstances Warning
        "a shared instance has 0 replicas or selects no node, so its app cannot use Dapr",
        "set `spec.replicas` to 1 or more, or select nodes that exist";
    PodsReady Info
        "at least one pod of a shared instance's app is ready";
    ClientsConnected Info
        "a process that is connected with `trilby connect` is ready to receive the app's calls";
    NoClient Warning
        "only connected clients receive an app's calls, and none is ready. Calls to the app wait \
         for a limited time and then fail",
        "run `trilby connect` to receive the calls";
    NoReadyPod Warning
        "no pod of a shared instance's app is ready. Calls to the app wait for a limited time and \
         then fail",
        "start the app, or check that it listens on its app port and is ready. The log of its \
         container `trilby-relay` names the cause";
    AppPortClosed Warning
        "the pods of a shared instance's app are ready, but refuse connections to the app port. \
         Calls to the app fail",
        "check `dapr.io/app-port`. If the app listens only on 127.0.0.1, remove the annotation \
         `trilby.dev/relay`, and restart its pods";
    NoApp Advice
        "a shared instance has no app port, so daprd has no app to call",
        "if the app receives calls, set `dapr.io/app-port` on the workload or `spec.app.port` on \
         the SharedInstance";
    ExternalApp Info
        "a shared instance's app is at `spec.app.host`, so its readiness is not monitored";
    KnativeService Info
        "a shared instance's app is a Knative Service, which Knative starts on demand";
    IngressRestricted Info
        "the NetworkPolicy of a shared instance blocks traffic that a sidecar would receive";
    NoConflict Info
        "a shared instance conflicts with no other object";
    Issued Info
        "the Secret of an API key exists, and the key's shared instance is ready";
    TooManyApiKeys Critical
        "an API key is not issued, because its app already has 100 older keys",
        "delete a key that is unused or has expired";
    SecretNameTaken Critical
        "an API key is not issued, because an unrelated Secret has the key's name",
        "delete the key, and create it with another name";
    ApiKeyRestored Info
        "an API key was restored from a backup, and its token works again";
    ApiKeyTokenReplaced Warning
        "an API key or its Secret was restored from a backup, but the key got a new token",
        "give the new token to the key's clients";
    ConfigurationLost Critical
        "a restored API key is not issued, because its app lacks the Configuration that restricted \
         the key",
        "set `dapr.io/config` in `spec.annotations` of the SharedInstance, or create a new key";
    RouteAccepted Info
        "the Gateway routes an app's host name to its shared instance";
    RoutePending Warning
        "no Gateway controller has processed an app's HTTPRoute yet, so clients outside the \
         cluster cannot use the app's API keys",
        "check that the Gateway exists and that its controller is running";
    RouteRejected Warning
        "the Gateway rejected an app's HTTPRoute, so clients outside the cluster cannot use the \
         app's API keys",
        "fix the cause that the message reports";
    BackendTlsUnsupported Warning
        "a shared instance serves TLS, but the Gateway has not accepted its BackendTLSPolicy, so \
         clients outside the cluster cannot use the app's API keys",
        "remove `trilby.dev/api-tls-secret` from the app, or use a Gateway that supports \
         BackendTLSPolicy with a CA certificate in a Secret";
    GatewayApiMissing Warning
        "the Gateway API is not installed, so API keys work only inside the cluster",
        "install the CRDs of the Gateway API (standard channel) and a Gateway controller";
    HostnameTaken Warning
        "another app already has an app's host name, so the app's API keys work only inside the \
         cluster",
        "set `spec.hostAlias` on the SharedInstance";
    HostnameAmbiguous Warning
        "an app ID or host alias contains the text that separates it from the namespace in host \
         names, so the app's API keys work only inside the cluster",
        "set `spec.hostAlias` on the SharedInstance to a name without the separator";
    HostnameTooLong Warning
        "an app's host name is too long for DNS, so the app's API keys work only inside the cluster",
        "set a shorter `spec.hostAlias` on the SharedInstance";
    ReceiveAllowed Info
        "the clients of an API key can receive the app's calls with `trilby connect`";
    FixedHost Warning
        "an app's calls go to `spec.app.host` or to a Knative Service, so the clients of an API \
         key cannot receive them",
        "remove `spec.app.host` from the SharedInstance, or use another app ID for the key";
    ProtocolMismatch Warning
        "an app's pods or an older API key use another protocol than a key's \
         `spec.receive.protocol`, so the key's clients receive calls in that other protocol",
        "set `spec.receive.protocol` to the protocol that the message reports";

    // The operator, the injector, sentry, placement and the scheduler.
    Accepted Info
        "no problem in the resource prevents sidecars from starting. The other conditions can still \
         report problems";
    NoProblem Info
        "the operator found no problem in the resource";
    AllFound Info
        "all Secrets, Components or apps that the resource refers to exist, or it refers to none";
    SecretStoreFound Info
        "the secret store that `auth.secretStore` refers to exists";
    WaitingForApp Info
        "an app in the resource's `scopes` has no pod yet. After 10 minutes, the reason becomes \
         `AppNotFound`";
    RotationHeld Warning
        "a Secret has a new value that daprd reads only when it restarts, and that restart would \
         interrupt an app's only pod or lose a resource. The sidecars keep the previous value",
        "run `kubectl rollout restart` for an app with one pod, or correct the resource that has \
         the Event";
    ChangeHeld Warning
        "canary rollouts are enabled, and a sidecar exited after a resource changed. The app's \
         other sidecars keep the previous version",
        "read the log of the sidecar that the message identifies. Correct the resource, or delete \
         the pod if its exit has another cause";
    ServiceNotShared Warning
        "a workload cannot share the Service `<app-id>-dapr` with another workload that has its \
         app ID, so calls may not reach its pods",
        "add the labels or set the port that the message reports; see docs/concepts/resources.md";
    ServiceRejected Critical
        "the API server rejected the Service `<app-id>-dapr`, so other sidecars may not find the \
         app. The operator keeps retrying",
        "fix the cause that the message reports, such as a quota, an admission policy, or an app \
         ID that starts with a digit";
    SentryNotReady Critical
        "sentry issues no certificates, because it is waiting for the Configuration `daprsystem` \
         or for a usable trust bundle",
        "provide the object that the message identifies. Sentry then continues automatically. See \
         docs/guides/troubleshooting.md";
    RootPublished Info
        "sentry published the root certificate that becomes active at the next CA rotation";
    RootActivated Info
        "sentry rotated the CA. Running sidecars can verify the new CA";
    RootAdopted Info
        "a user or tool replaced the CA. Running sidecars can verify the new CA";
    RootNotCrossSigned Critical
        "the CA was rotated or replaced, but sentry could not cross-sign the new CA. Sidecars \
         that trust only older root certificates cannot verify their peers",
        "restart the pods whose sidecars trust only older root certificates; see \
         docs/concepts/certificates.md";
    RootRemoved Info
        "sentry removed a root certificate that has expired or that no running sidecar needs";
    RotationRejected Warning
        "sentry ignored `trilby.dev/rotate`, because it did not generate this CA or because old \
         sidecars could not verify a new CA",
        "follow the message: store a new CA in the Secret `dapr-trust-bundle`, or restart the old \
         sidecars and request the rotation again";
    RotationStateLost Warning
        "the rotation state in the Secret `dapr-trust-bundle` was unreadable, so sentry replaced \
         it",
        "find out which user or tool writes to the Secret";
    TrustBundleRestored Warning
        "the Secret `dapr-trust-bundle` was emptied, or reset to a CA from before a rotation. \
         Sentry restored the current CA",
        "keep the `dapr_sentry.tls` values unchanged in every Helm upgrade, or never set them";
    TrustBundleCompleted Warning
        "root certificates that running sidecars need were missing from the trust bundle, so \
         sentry restored them",
        "keep the `dapr_sentry.tls` values unchanged in every Helm upgrade, or never set them";
    Within60Days Warning
        "the last root certificate that a pod's sidecar trusts expires within 60 days",
        "restart the pod, so that its sidecar gets the current root certificates";
    Within30Days Warning
        "the last root certificate that a pod's sidecar trusts expires within 30 days",
        "restart the pod, so that its sidecar gets the current root certificates";
    Within7Days Critical
        "the last root certificate that a pod's sidecar trusts expires within 7 days",
        "restart the pod, so that its sidecar gets the current root certificates";
    Expired Critical
        "all root certificates that a pod's sidecar trusts have expired or were removed from the \
         trust bundle",
        "restart the pod, so that its sidecar gets the current root certificates";
    LeaderElected Info
        "a placement replica became the leader, and sidecars reconnect to it";
    PlacementQuorumLost Critical
        "a placement replica has had no leader for 15 seconds, so actors are unavailable",
        "start a majority of the replicas, and allow them to reach each other on port 8201";
    ActorHostUnreachable Warning
        "placement cannot reach the sidecars that the message lists. Their actors stay assigned \
         to them for now",
        "if the node of these sidecars is down, delete their pods";
    ActorHostRemoved Warning
        "placement removed unreachable sidecars without proof that they have stopped, so their \
         actors can run twice",
        "restart the sidecars that the message lists, if they are still running";
    StoreFull Critical
        "the scheduler rejects new jobs, because its store is full",
        "delete jobs, or increase the volume size or the quota; see \
         docs/reference/scheduler-limits.md";
    StoreRecovered Info
        "the scheduler's store has space again, and the scheduler accepts new jobs";
    DatabaseRecovered Info
        "a scheduler replica can use its PostgreSQL database again";
    DatabaseStatementRejected Warning
        "PostgreSQL rejected a statement of the scheduler, for example because a job's row is \
         locked. The scheduler retries it, and the other jobs continue",
        "follow the message; see docs/guides/postgresql-operations.md";
    SchedulerLeaderUnreachable Warning
        "the scheduler's leader released its lease, because neither a sidecar nor another replica \
         could reach it",
        "check the network of the pod and its node, and the network policies for port 50006";
    SchedulerLeaderElected Info
        "a scheduler replica took the lease in the PostgreSQL database, and now fires all jobs";
    NamespaceLimitReached Warning
        "the scheduler rejected a request, because its namespace reached a limit",
        "fix the app, or increase the limit that the message reports; see \
         docs/reference/scheduler-limits.md";
    NamespaceJobsDeleted Info
        "the scheduler deleted the jobs and reminders of a deleted namespace";
    JobInvalid Warning
        "a stored job cannot be scheduled, so it never fires",
        "delete the job, or schedule it again";
    JobsLoadFailed Warning
        "a scheduler replica failed to watch the stored jobs. It fires each job only after it has \
         reloaded that job",
        "if the Event repeats, check etcd's errors in the pod's log, and run `trilby scheduler \
         recover --dry-run` to find out whether the volume is corrupt";
    MembershipLost Warning
        "a scheduler replica lost its etcd lease or stalled, or its clock is wrong. The other \
         replicas take over its jobs",
        "if the Event repeats, check the network between the replicas, their CPU, their volumes \
         and their clocks";
    EtcdRestarted Warning
        "the etcd member of a scheduler replica exited or hung, and is being restarted",
        "if the Event repeats, check etcd's errors in the pod's log";
    EtcdMemberAdded Info
        "a scheduler replica without data was added to etcd as a learner, which is a member that \
         does not vote yet";
    EtcdMemberPromoted Info
        "a new etcd member has caught up with the other members and now votes";
    EtcdMemberRemoved Info
        "a member was removed from etcd because of a scale-down, a lost volume or a changed \
         address, or because it did not catch up";
    EtcdMemberChangeFailed Warning
        "a scheduler replica has waited 2 minutes to join etcd, a new member has not caught up in \
         5 minutes, a surplus member could not be removed, or the replicas have the data of \
         different etcd clusters",
        "follow the steps for unfinished scaling in docs/guides/scheduler-operations.md";
    EtcdClusterRebuilt Info
        "`trilby scheduler recover` rebuilt the etcd cluster from the data of one replica";
    RestoreUnfinished Warning
        "a restore of jobs began more than 10 minutes ago and has not finished. The jobs that it \
         has stored do not fire",
        "if `trilby scheduler restore` is no longer running, run it again with the same \
         arguments, or run `trilby scheduler abort-restore`";
    BackupFailed Warning
        "a scheduled backup of the jobs failed, and is retried",
        "fix the cause that the Event names. If the volume is full, enlarge it";
    BackupVolumeTooSmall Warning
        "the volume of the scheduled backups is full, so the oldest backup was deleted early to make \
         room for the next one",
        "enlarge the volume, or reduce `dapr_scheduler.backups.keep`";
}}
