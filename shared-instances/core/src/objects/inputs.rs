//! The cluster state on which the objects of a shared instance depend.

use trilby_proxy_core::lanes::EventLimits;
use trilby_sidecar::shared::ReplicaSize;

use super::network::Network;
use crate::ResourceRules;
use crate::app::App;
use crate::plan::Plan;
use crate::plan::usage::Usage;
use crate::registry::exclusive::ExclusiveBindings;

/// The cluster state that is needed, in addition to the [`Plan`], to build the objects of a shared
/// instance.
#[derive(Clone, Debug, Default)]
pub struct TemplateInputs {
    /// True if traffic between daprd processes uses mTLS.
    pub mtls: bool,
    /// Major and minor version of the Kubernetes API server.
    pub kubernetes: (u32, u32),
    /// The verbs, `get` and `list`, that the service account of every workload that uses the instance
    /// has for all Secrets in the namespace.
    pub secret_verbs: &'static [&'static str],
    /// Digest of daprd's Configuration. A new digest triggers a rollout, because daprd reads the
    /// Configuration at startup.
    pub configuration: Option<String>,
    /// The revision of the app's configuration, or `None` until the revision first changes. A
    /// replica requests a restart by reporting a new revision.
    pub revision: Option<Box<str>>,
    /// Digest of the token that daprd requires from the proxy. A new digest triggers a rollout.
    /// Otherwise, a container that restarts would have another token than the other container.
    pub daprd_token: Option<String>,
    /// The exclusive input bindings. Only one replica delivers the events of these bindings.
    pub exclusive: ExclusiveBindings,
    /// The limits on the concurrent events of each pod.
    pub event_limits: EventLimits,
    /// The size of each replica. A new size triggers a rollout.
    pub size: ReplicaSize,
    /// One warning for each Component with a setting that no longer differs for each pod.
    pub per_pod_warnings: Vec<String>,
    /// The instance's `NetworkPolicies`.
    pub network: Network,
    /// The namespace's constraints on the requests and limits of a container.
    pub resource_rules: ResourceRules,
    /// The instance's certificate, if the instance serves its API over TLS.
    pub tls: Option<Certificate>,
}

/// The certificate of a shared instance.
#[derive(Clone, Debug)]
pub struct Certificate {
    /// Name of the Secret that holds the certificate.
    pub secret: String,
    /// Host name for which the certificate is valid.
    pub host: String,
}

// === impl TemplateInputs ===

impl TemplateInputs {
    /// Returns the inputs that the registry holds. The controller adds the others, which need I/O.
    pub(crate) fn new(app: &App<'_>, plan: &Plan) -> Self {
        let registry = app.registry;
        let namespace = &app.name.namespace;
        let digest = |name| registry.configuration_digest(namespace, name);
        let workload = registry.object(app.name, plan.workload_kind(), &plan.names.instance());
        let revision = workload.and_then(|workload| workload.revision.as_deref());
        let components = registry.components(namespace);
        let event_limits = registry
            .components(namespace)
            .filter(|_| plan.enforces_event_limits())
            .filter_map(|component| component.event_limit(app.id()));
        Self {
            mtls: registry.has_mtls(),
            kubernetes: registry.settings.kubernetes,
            secret_verbs: &[],
            configuration: plan.configuration().and_then(digest).map(str::to_owned),
            revision: Usage::new(app, &plan.names)
                .next_revision(revision)
                .map(Box::from),
            daprd_token: None,
            exclusive: ExclusiveBindings::of(components, app.id(), plan.exclusive_bindings()),
            event_limits: EventLimits(event_limits.collect()),
            size: plan.scaling.size,
            per_pod_warnings: registry
                .components(namespace)
                .filter_map(|component| component.per_pod_warning(app.id()))
                .collect(),
            network: Network::new(app, plan),
            resource_rules: registry.resource_rules(namespace),
            tls: None,
        }
    }
}
