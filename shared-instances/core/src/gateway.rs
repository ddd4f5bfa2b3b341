//! Decides under which host name a Gateway exposes an app to clients with API keys.

use k8s_openapi::jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;
use trilby_crds::api_key::EXPOSED;
use trilby_model::printable;

use super::condition::ConditionValue;
use super::kind::ObjectKind;
use super::observed::AppKey;
use super::plan::Plan;
use super::registry::Registry;
use super::source::WatchedKind;
use super::status_inputs::Conflict;

/// Maximum length of a DNS label and of a DNS name, in characters (RFC 1035).
const MAX_LABEL_LEN: usize = 63;
const MAX_HOSTNAME_LEN: usize = 253;
/// Maximum length of a Gateway's message that is repeated in a condition, in characters.
const MAX_MESSAGE_CHARS: usize = 500;

/// The Gateway listener through which clients outside the cluster reach shared instances.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Gateway {
    /// Name of the Gateway.
    pub name: String,
    /// Namespace of the Gateway.
    pub namespace: String,
    /// Name of the Gateway's HTTPS listener. Empty selects all listeners.
    pub section_name: String,
    /// Pattern of the host names, with the placeholders `{appId}` and `{namespace}`.
    pub hostname: String,
    /// Port on which clients reach the listener.
    pub port: u16,
}

/// How a Gateway exposes an app that has API keys.
#[derive(Clone, Debug)]
pub(super) enum Exposure {
    /// The app cannot have a route, so its keys work only inside the cluster.
    Impossible(Conflict),
    /// The app has a route, or gets one.
    Routed(Route),
}

/// The route from a Gateway to a shared instance.
#[derive(Clone, Debug)]
pub(super) struct Route {
    pub(super) gateway: Gateway,
    pub(super) hostname: String,
    /// True if the cluster has the `BackendTLSPolicy` CRD.
    pub(super) supports_tls: bool,
    acceptance: Acceptance,
    tls_acceptance: Acceptance,
}

/// The state of an `HTTPRoute` or a `BackendTLSPolicy`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct GatewayObject {
    /// Host name of an `HTTPRoute`.
    pub(super) hostname: Option<Box<str>>,
    pub(super) created: Timestamp,
    acceptance: Acceptance,
}

/// A Gateway controller's verdict on an object.
#[derive(Clone, Debug, Default, PartialEq)]
enum Acceptance {
    /// No controller has written a status.
    #[default]
    Unknown,
    Accepted,
    /// The value is the controller's reason and message.
    Rejected(String),
}

// === impl Registry ===

impl Registry {
    /// Returns how the app is exposed, or `None` if no Gateway is configured.
    pub(super) fn exposure(&self, app: &AppKey, plan: &Plan) -> Option<Exposure> {
        let gateway = self.gateway()?;
        let label = plan.spec.host_alias.as_deref().unwrap_or(&app.app_id);
        let hostname = gateway.hostname.replace("{appId}", label);
        let hostname = hostname.replace("{namespace}", &app.namespace);
        let conflict = gateway.ambiguity(label, plan);
        if let Some(conflict) = conflict.or_else(|| self.obstacle(app, plan, &hostname)) {
            return Some(Exposure::Impossible(conflict));
        }
        let acceptance = |kind| {
            let object = self.object(app, kind, &plan.names.instance());
            let object = object.and_then(|object| object.gateway.as_ref());
            object
                .map(|object| object.acceptance.clone())
                .unwrap_or_default()
        };
        Some(Exposure::Routed(Route {
            gateway: gateway.clone(),
            hostname,
            supports_tls: self.is_installed(WatchedKind::Objects(ObjectKind::BackendTlsPolicy)),
            acceptance: acceptance(ObjectKind::HttpRoute),
            tls_acceptance: acceptance(ObjectKind::BackendTlsPolicy),
        }))
    }

    fn obstacle(&self, app: &AppKey, plan: &Plan, hostname: &str) -> Option<Conflict> {
        let effect = "so the app's API keys work only inside the cluster";
        let remedy = format!("spec.hostAlias on SharedInstance {}", plan.name);
        if !self.is_installed(WatchedKind::Objects(ObjectKind::HttpRoute)) {
            let message = format!(
                "the Gateway API is not installed, {effect}; install its CRDs (standard channel) \
                 and a Gateway controller"
            );
            return Some(Conflict::new("GatewayApiMissing", message));
        }
        let has_long_label = hostname.split('.').any(|label| label.len() > MAX_LABEL_LEN);
        if has_long_label || hostname.len() > MAX_HOSTNAME_LEN {
            let message = format!(
                "the host name {hostname} is too long for DNS, which allows {MAX_LABEL_LEN} \
                 characters between dots, {effect}; set a shorter {remedy}"
            );
            return Some(Conflict::new("HostnameTooLong", message));
        }
        // The message does not name the other app, because it may belong to another tenant.
        self.holder(hostname)
            .filter(|holder| holder != app)
            .map(|_| {
                let message = format!(
                    "another app already has the host name {hostname}, {effect}; set {remedy}"
                );
                Conflict::new("HostnameTaken", message)
            })
    }
}

// === impl Gateway ===

impl Gateway {
    /// Returns a conflict if `label` contains the text that separates it from the namespace. The app
    /// could then take the host name of an app in another namespace.
    fn ambiguity(&self, label: &str, plan: &Plan) -> Option<Conflict> {
        let (_, rest) = self.hostname.split_once('}')?;
        let (separator, _) = rest.split_once('{')?;
        label.contains(separator).then(|| {
            let message = format!(
                "{label} contains \"{separator}\", which separates the app from the namespace in host \
                 names, so the app's API keys work only inside the cluster; set spec.hostAlias on \
                 SharedInstance {} to a name without it",
                plan.name
            );
            Conflict::new("HostnameAmbiguous", message)
        })
    }
}

// === impl Exposure ===

impl Exposure {
    /// Returns the `Exposed` condition. `tls` is true if the instance serves its API over TLS.
    pub(super) fn condition(&self, tls: bool) -> ConditionValue {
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
    pub(super) fn urls(&self) -> [String; 2] {
        let with_port = format!("https://{}:{}", self.hostname, self.gateway.port);
        let http = with_port.strip_suffix(":443").unwrap_or(&with_port);
        [http.to_owned(), with_port]
    }

    /// Returns the status, reason and message of the `Exposed` condition.
    fn state(&self, tls: bool) -> (&'static str, &'static str, String) {
        let gateway = format!("Gateway {}/{}", self.gateway.namespace, self.gateway.name);
        let tls_remedy = "remove trilby.dev/api-tls-secret from the app, or use a Gateway that \
             supports BackendTLSPolicy with a CA certificate in a Secret";
        match (&self.acceptance, tls.then_some(&self.tls_acceptance)) {
            (Acceptance::Unknown, _) => {
                let message = format!(
                    "{gateway} has not accepted the HTTPRoute yet; check that the Gateway exists and \
                     that its controller is running"
                );
                ("False", "RoutePending", message)
            }
            (Acceptance::Rejected(cause), _) => (
                "False",
                "RouteRejected",
                format!("{gateway} rejected the HTTPRoute: {cause}"),
            ),
            (_, Some(Acceptance::Unknown)) => {
                let message =
                    format!("{gateway} has not accepted a BackendTLSPolicy; {tls_remedy}");
                ("False", "BackendTlsUnsupported", message)
            }
            (_, Some(Acceptance::Rejected(cause))) => {
                let message =
                    format!("{gateway} rejected the BackendTLSPolicy: {cause}; {tls_remedy}");
                ("False", "BackendTlsUnsupported", message)
            }
            (Acceptance::Accepted, _) => (
                "True",
                "RouteAccepted",
                format!("{gateway} serves {}", self.hostname),
            ),
        }
    }
}

// === impl GatewayObject ===

impl GatewayObject {
    /// Parses an object, or returns `None` if its kind does not belong to the Gateway API.
    pub(super) fn read(kind: ObjectKind, object: &Value) -> Option<Self> {
        let verdicts = match kind {
            ObjectKind::HttpRoute => &object["status"]["parents"],
            ObjectKind::BackendTlsPolicy => &object["status"]["ancestors"],
            _ => return None,
        };
        let created = object["metadata"]["creationTimestamp"].as_str();
        Some(Self {
            hostname: object["spec"]["hostnames"][0].as_str().map(Box::from),
            created: created
                .and_then(|time| time.parse().ok())
                .unwrap_or_default(),
            acceptance: Acceptance::read(verdicts),
        })
    }
}

// === impl Acceptance ===

impl Acceptance {
    fn read(verdicts: &Value) -> Self {
        let verdicts = verdicts.as_array().into_iter().flatten();
        let conditions = verdicts.filter_map(|verdict| verdict["conditions"].as_array());
        let mut acceptance = Self::Unknown;
        for condition in conditions.flatten() {
            let text = |field: &str| condition[field].as_str().unwrap_or_default();
            match (text("type"), text("status")) {
                ("Accepted" | "ResolvedRefs", "False") => {
                    let cause = format!("{} {}", text("reason"), text("message"));
                    return Self::Rejected(printable(cause.trim_end(), MAX_MESSAGE_CHARS));
                }
                ("Accepted", "True") => acceptance = Self::Accepted,
                _ => {}
            }
        }
        acceptance
    }
}
