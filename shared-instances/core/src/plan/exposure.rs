//! Decides under which host name a Gateway exposes an app to clients with API keys.

use kube_core::ResourceExt as _;
use trilby_crds::api_key::EXPOSED;
use trilby_crds::shared_instance::SharedInstance;
use trilby_diagnostics::Reason;
use trilby_model::shared::Names;

use crate::app::App;
use crate::condition::{ConditionValue, Conflict};
use crate::kind::ObjectKind;
use crate::registry::gateway::Acceptance;
use crate::settings::Gateway;
use crate::watched::WatchedKind;

/// Maximum length of a DNS label and of a DNS name, in characters (RFC 1035).
const MAX_LABEL_LEN: usize = 63;
const MAX_HOSTNAME_LEN: usize = 253;

/// How a Gateway exposes an app that has API keys.
#[derive(Clone, Debug)]
pub(crate) enum Exposure {
    /// The app cannot have a route, so its keys work only inside the cluster.
    Impossible(Conflict),
    /// The app has a route, or gets one.
    Routed(Route),
}

/// The route from a Gateway to a shared instance.
#[derive(Clone, Debug)]
pub(crate) struct Route {
    pub(crate) gateway: Gateway,
    pub(crate) hostname: String,
    /// True if the cluster has the `BackendTLSPolicy` CRD.
    pub(crate) supports_tls: bool,
    acceptance: Acceptance,
    tls_acceptance: Acceptance,
}

// === impl Exposure ===

impl Exposure {
    pub(super) fn new(
        gateway: &Gateway,
        app: &App<'_>,
        instance: &SharedInstance,
        names: &Names,
    ) -> Self {
        let alias = instance
            .spec
            .as_ref()
            .and_then(|spec| spec.host_alias.as_deref());
        let label = alias.unwrap_or(app.id());
        let hostname = gateway.hostname.replace("{appId}", label);
        let hostname = hostname.replace("{namespace}", &app.name.namespace);
        let conflict = ambiguity(gateway, label, instance);
        if let Some(conflict) = conflict.or_else(|| obstacle(app, instance, &hostname)) {
            return Self::Impossible(conflict);
        }
        let acceptance = |kind| {
            let object = app.registry.object(app.name, kind, &names.instance());
            let object = object.and_then(|object| object.gateway.as_ref());
            object.map_or_default(|object| object.acceptance.clone())
        };
        let tls_policies = WatchedKind::Objects(ObjectKind::BackendTlsPolicy);
        Self::Routed(Route {
            gateway: gateway.clone(),
            hostname,
            supports_tls: app.registry.is_installed(tls_policies),
            acceptance: acceptance(ObjectKind::HttpRoute),
            tls_acceptance: acceptance(ObjectKind::BackendTlsPolicy),
        })
    }

    /// Returns the `Exposed` condition. `tls` is true if the instance serves its API over TLS.
    pub(crate) fn condition(&self, tls: bool) -> ConditionValue {
        let (status, reason, message) = match self {
            Self::Impossible(conflict) => ("False", conflict.reason, conflict.message.clone()),
            Self::Routed(route) => route.state(tls),
        };
        ConditionValue::new(EXPOSED, status, reason, message)
    }
}

// === impl Route ===

impl Route {
    /// Returns the URLs of the HTTP API and the gRPC API. Some SDKs need the port in the gRPC URL.
    pub(crate) fn urls(&self) -> [String; 2] {
        let with_port = format!("https://{}:{}", self.hostname, self.gateway.port);
        let http = with_port.strip_suffix(":443").unwrap_or(&with_port);
        [http.to_owned(), with_port]
    }

    /// Returns the status, reason and message of the `Exposed` condition.
    fn state(&self, tls: bool) -> (&'static str, Reason, String) {
        let gateway = format!("Gateway {}/{}", self.gateway.namespace, self.gateway.name);
        let tls_remedy = "remove trilby.dev/api-tls-secret from the app, or use a Gateway that \
             supports BackendTLSPolicy with a CA certificate in a Secret";
        match (&self.acceptance, tls.then_some(&self.tls_acceptance)) {
            (Acceptance::Unknown, _) => {
                let message = format!(
                    "{gateway} has not accepted the HTTPRoute yet; check that the Gateway exists and \
                     that its controller is running"
                );
                ("False", Reason::RoutePending, message)
            }
            (Acceptance::Rejected(cause), _) => (
                "False",
                Reason::RouteRejected,
                format!("{gateway} rejected the HTTPRoute: {cause}"),
            ),
            (_, Some(Acceptance::Unknown)) => {
                let message =
                    format!("{gateway} has not accepted a BackendTLSPolicy; {tls_remedy}");
                ("False", Reason::BackendTlsUnsupported, message)
            }
            (_, Some(Acceptance::Rejected(cause))) => {
                let message =
                    format!("{gateway} rejected the BackendTLSPolicy: {cause}; {tls_remedy}");
                ("False", Reason::BackendTlsUnsupported, message)
            }
            (Acceptance::Accepted, _) => (
                "True",
                Reason::RouteAccepted,
                format!("{gateway} serves {}", self.hostname),
            ),
        }
    }
}

/// Returns a conflict if `label` contains the text that separates it from the namespace. The app
/// could then take the host name of an app in another namespace.
fn ambiguity(gateway: &Gateway, label: &str, instance: &SharedInstance) -> Option<Conflict> {
    let (_, rest) = gateway.hostname.split_once('}')?;
    let (separator, _) = rest.split_once('{')?;
    label.contains(separator).then(|| {
        let message = format!(
            "{label} contains \"{separator}\", which separates the app from the namespace in host \
             names, so the app's API keys work only inside the cluster; set spec.hostAlias on \
             SharedInstance {} to a name without it",
            instance.name_any()
        );
        Conflict::new(Reason::HostnameAmbiguous, message)
    })
}

/// Returns the conflict that prevents a route with this host name, if there is one.
fn obstacle(app: &App<'_>, instance: &SharedInstance, hostname: &str) -> Option<Conflict> {
    let effect = "so the app's API keys work only inside the cluster";
    let remedy = format!("spec.hostAlias on SharedInstance {}", instance.name_any());
    if !app
        .registry
        .is_installed(WatchedKind::Objects(ObjectKind::HttpRoute))
    {
        let message = format!(
            "the Gateway API is not installed, {effect}; install its CRDs (standard channel) \
             and a Gateway controller"
        );
        return Some(Conflict::new(Reason::GatewayApiMissing, message));
    }
    let has_long_label = hostname.split('.').any(|label| label.len() > MAX_LABEL_LEN);
    if has_long_label || hostname.len() > MAX_HOSTNAME_LEN {
        let message = format!(
            "the host name {hostname} is too long for DNS, which allows {MAX_LABEL_LEN} \
             characters between dots, {effect}; set a shorter {remedy}"
        );
        return Some(Conflict::new(Reason::HostnameTooLong, message));
    }
    // The message does not name the other app, because it may belong to another tenant.
    app.registry
        .holder(hostname)
        .filter(|holder| holder != app.name)
        .map(|_| {
            let message =
                format!("another app already has the host name {hostname}, {effect}; set {remedy}");
            Conflict::new(Reason::HostnameTaken, message)
        })
}
