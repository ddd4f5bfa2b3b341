//! Secrets without which the sidecar's container is not made.

use std::collections::BTreeMap;

use serde_json::Value;
use trilby_diagnostics::Reason;

use crate::status::Presence;

/// A key of a Secret without which the sidecar's container is not made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SecretKey {
    annotation: String,
    pub(super) secret: Box<str>,
    key: String,
}

/// Finds what the environment of containers refers to, and the annotation that asks for it.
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
    /// None if no annotation of Dapr asks for it.
    fn read(reference: &Value, annotations: &Value) -> Option<Self> {
        let (secret, key) = (reference["name"].as_str()?, reference["key"].as_str()?);
        let mut asking = annotations.as_object()?.iter().filter(|(name, value)| {
            name.starts_with("dapr.io/") && value.as_str().is_some_and(|it| it.contains(secret))
        });
        Some(Self {
            annotation: asking.next()?.0.clone(),
            secret: secret.into(),
            key: key.to_owned(),
        })
    }

    /// What it is called if it is known to be missing, and a text with the effect and the remedy.
    pub(super) fn missing(
        &self,
        namespace: &str,
        known: &BTreeMap<Box<str>, Presence>,
    ) -> Option<(Reason, String)> {
        let (secret, key) = (&self.secret, &self.key);
        let (reason, what) = match known.get(secret)? {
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
            "{}: {what}, and pods do not start without it; create it, or correct the annotation",
            self.annotation
        );
        Some((reason, text))
    }
}
