//! Finds the Secret keys that must exist before the kubelet can create the sidecar container.

use std::collections::BTreeMap;

use serde_json::Value;
use trilby_diagnostics::Reason;

use crate::status::Presence;

/// A Secret key that must exist before the kubelet can create the sidecar container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SecretKey {
    annotation: String,
    pub(super) secret: Box<str>,
    key: String,
}

/// Searches `value` for `secretKeyRef` fields and adds them to `found`. Each added entry includes
/// the annotation that mentions the Secret.
pub(super) fn find_secrets(value: &Value, annotations: &Value, found: &mut Vec<SecretKey>) {
    if let Some(reference) = value.get("secretKeyRef") {
        let secret = SecretKey::read(reference, annotations);
        found.extend(secret.filter(|secret| !found.contains(secret)));
        return;
    }
    let parts: Vec<&Value> = match value {
        Value::Array(parts) => parts.iter().collect(),
        Value::Object(parts) => parts.values().collect(),
        _ => return,
    };
    for part in parts {
        find_secrets(part, annotations, found);
    }
}

// === impl SecretKey ===

impl SecretKey {
    /// Parses a `secretKeyRef`. Returns `None` if no `dapr.io/` annotation mentions the Secret.
    fn read(reference: &Value, annotations: &Value) -> Option<Self> {
        let secret = reference["name"].as_str()?;
        let key = reference["key"].as_str()?;
        let mut requesting = annotations.as_object()?.iter().filter(|(name, value)| {
            name.starts_with("dapr.io/") && value.as_str().is_some_and(|text| text.contains(secret))
        });
        Some(Self {
            annotation: requesting.next()?.0.clone(),
            secret: secret.into(),
            key: key.to_owned(),
        })
    }

    /// Returns a reason and a message if the Secret or its key is known to be missing. The message
    /// describes the effect and the remedy.
    pub(super) fn missing(
        &self,
        namespace: &str,
        known: &BTreeMap<Box<str>, Presence>,
    ) -> Option<(Reason, String)> {
        let secret = &self.secret;
        let key = &self.key;
        let (reason, problem) = match known.get(secret)? {
            Presence::Missing => (
                Reason::SecretNotFound,
                format!("there is no Secret {namespace}/{secret}"),
            ),
            Presence::Found(keys) if !keys.contains(key.as_str()) => (
                Reason::SecretKeyNotFound,
                format!("Secret {namespace}/{secret} has no key {key:?}"),
            ),
            _ => return None,
        };
        let text = format!(
            "{}: {problem}, and pods do not start without it; create it, or correct the annotation",
            self.annotation
        );
        Some((reason, text))
    }
}
