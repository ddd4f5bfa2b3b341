//! The fields of a reviewed pod that explain the injector's decision in the log.

use serde_json::Value;
use trilby_model::{ENABLED, shared::MODE};

use crate::Request;

/// The name of a pod and the annotations with which it requests Dapr.
#[derive(Debug)]
pub struct PodSummary {
    /// The pod's name, or its `generateName`. The API server generates names after admission.
    pub name: Option<String>,
    /// The value of `dapr.io/enabled`.
    pub enabled: Option<String>,
    /// The value of `trilby.dev/mode`.
    pub mode: Option<String>,
}

impl PodSummary {
    /// Parses the request's object. All fields are `None` if the object has no metadata.
    pub fn of(request: &Request<'_>) -> Self {
        let object = request.object.map(|object| object.get().parse::<Value>());
        let object = object.and_then(Result::ok).unwrap_or_default();
        let metadata = &object["metadata"];
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let name = text(&metadata["name"]).filter(|name| !name.is_empty());
        Self {
            name: name.or_else(|| text(&metadata["generateName"])),
            enabled: text(&metadata["annotations"][ENABLED]),
            mode: text(&metadata["annotations"][MODE]),
        }
    }
}
