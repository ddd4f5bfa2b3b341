//! The cluster state on which the objects of a shared instance depend.

use crate::app::App;
use crate::kind::ObjectKind;
use crate::plan::Plan;
use crate::registry::exclusive::ExclusiveBindings;
use crate::registry::quota::ResourceFields;
use crate::settings::Peers;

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
    /// The revision of the app's configuration, or `None` until the revision first changes. The
    /// instance's pods request a restart by writing a new revision to their Lease.
    pub revision: Option<Box<str>>,
    /// Digest of the token that daprd requires from the proxy. A new digest triggers a rollout.
    /// Otherwise, a container that restarts would have another token than the other container.
    pub daprd_token: Option<String>,
    /// The exclusive input bindings. Only one pod of the shared instance delivers the events of
    /// these bindings.
    pub exclusive: ExclusiveBindings,
    /// One warning for each Component with a setting that no longer differs for each pod.
    pub per_pod_warnings: Vec<String>,
    /// Additional clients that may connect to the shared instance. The app's pods that use the
    /// instance may always connect. If `None`, no `NetworkPolicy` is created.
    pub peers: Option<Peers>,
    /// The requests and limits without which the namespace rejects a container.
    pub required_resources: ResourceFields,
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
        let lease = registry.object(app.name, ObjectKind::Lease, &plan.names.instance());
        let components = registry.components(namespace);
        Self {
            mtls: registry.has_mtls(),
            kubernetes: registry.settings.kubernetes,
            secret_verbs: &[],
            configuration: plan.configuration().and_then(digest).map(str::to_owned),
            revision: lease.and_then(|lease| lease.revision.clone()),
            daprd_token: None,
            exclusive: ExclusiveBindings::of(components, app.id(), plan.exclusive_bindings()),
            per_pod_warnings: registry
                .components(namespace)
                .filter_map(|component| component.per_pod_warning(app.id()))
                .collect(),
            peers: registry.settings.peers.clone(),
            required_resources: registry.required_resources(namespace),
            tls: None,
        }
    }
}
