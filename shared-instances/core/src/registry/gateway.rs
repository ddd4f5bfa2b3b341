//! The observed state of the Gateway API objects of a shared instance.

use k8s_openapi::jiff::Timestamp;
use serde_json::Value;
use trilby_model::printable;

use crate::kind::ObjectKind;

/// Maximum length of a Gateway's message that is repeated in a condition, in characters.
const MAX_MESSAGE_CHARS: usize = 500;

/// The state of an `HTTPRoute` or a `BackendTLSPolicy`.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct GatewayObject {
    /// Host name of an `HTTPRoute`.
    pub(crate) hostname: Option<Box<str>>,
    pub(crate) created: Timestamp,
    pub(crate) acceptance: Acceptance,
}

/// A Gateway controller's verdict on an object.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) enum Acceptance {
    /// No controller has written a status.
    #[default]
    Unknown,
    Accepted,
    /// The value is the controller's reason and message.
    Rejected(String),
}

// === impl GatewayObject ===

impl GatewayObject {
    /// Parses an object, or returns `None` if its kind does not belong to the Gateway API.
    pub(crate) fn read(kind: ObjectKind, object: &Value) -> Option<Self> {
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
