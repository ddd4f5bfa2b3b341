//! Computes the `SecretsResolved` condition, and derives from it what running sidecars have loaded.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use trilby_crds::status::Condition;
use trilby_diagnostics::Reason;
use trilby_model::Kind;

use super::assessment::{Assessment, assess, is_fault, quoted};
use crate::guards::is_secret_store;
use crate::resource::Resource;
use crate::secrets::{first_missing_key, required_keys};

/// Type of the condition that reports whether the Secrets of a resource exist.
pub(super) const SECRETS: &str = "SecretsResolved";

/// How long the operator may take to write the first status of a new resource. A condition with a
/// later transition time is assumed to have changed since the first status.
const FIRST_STATUS_TIME: SignedDuration = SignedDuration::from_secs(15);

/// The result of looking up a Secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Presence {
    /// The Secret exists and has these keys.
    Found(BTreeSet<Box<str>>),
    /// The Secret does not exist.
    Missing,
    /// The operator is not allowed to read the Secret.
    Forbidden,
}

/// Returns true if the status reports that all Secrets of the resource exist.
pub fn has_secrets(resource: &Resource) -> bool {
    stored(resource).is_some_and(|condition| !is_fault(condition))
}

/// Returns true if an operator has reported on the Secrets of the resource.
pub fn reports_secrets(resource: &Resource) -> bool {
    stored(resource).is_some()
}

/// Returns true if all Secrets of the resource existed at some point. In that case, sidecars may
/// have loaded the resource.
pub fn had_secrets(resource: &Resource) -> bool {
    has_secrets(resource) || has_changed(resource)
}

/// Returns true if the `SecretsResolved` condition changed after it was first written.
fn has_changed(resource: &Resource) -> bool {
    let created = resource.to_value()["metadata"]["creationTimestamp"].take();
    let created = created.as_str().and_then(|time| time.parse().ok());
    stored(resource).is_some_and(|condition| {
        let since = condition.last_transition_time.parse();
        let since = since.unwrap_or(Timestamp::MAX);
        since.duration_since(created.unwrap_or_default()) > FIRST_STATUS_TIME
    })
}

fn stored(resource: &Resource) -> Option<&Condition> {
    let mut conditions = resource.conditions().iter();
    conditions.find(|condition| condition.type_ == SECRETS)
}

/// Assesses the references to Kubernetes Secrets.
pub(super) fn secrets(
    resource: &Resource,
    object: &Value,
    known: &BTreeMap<Box<str>, Presence>,
) -> Assessment {
    let kind = resource.kind().name();
    let namespace = resource.namespace();
    let which = |presence: &Presence| {
        let found = known.iter().filter(|(_, actual)| *actual == presence);
        quoted(found.map(|(name, _)| &**name))
    };
    if let Some(missing) = which(&Presence::Missing) {
        let running = match resource.kind() {
            Kind::Component => {
                ", and sidecars that already loaded it receive no changes to Configurations, \
                 Resiliencies and HTTPEndpoints"
            }
            _ => "",
        };
        let text = format!(
            "Secret {missing} not found in namespace {namespace}; until it exists, sidecars do \
             not load this {kind}{running}; create the Secret, or correct secretKeyRef"
        );
        return assess(SECRETS, "False", Reason::SecretNotFound, text);
    }
    if let Some(forbidden) = which(&Presence::Forbidden) {
        let text = format!(
            "the operator is not allowed to get Secret {forbidden} in namespace {namespace}; \
             grant this permission to the operator's service account"
        );
        return assess(SECRETS, "False", Reason::SecretForbidden, text);
    }
    let has = |secret: &str, key: &str| match known.get(secret) {
        Some(Presence::Found(keys)) => keys.contains(key),
        _ => true,
    };
    let mut required = required_keys(resource.kind(), object).into_iter();
    if let Some((secret, key)) = required.find(|(secret, key)| !has(secret, key)) {
        return missing_key(
            resource,
            secret,
            key,
            "Trilby withholds this resource from sidecars",
        );
    }
    if let Some((secret, key)) = first_missing_key(resource.kind(), object, has) {
        let effect = match resource.kind() {
            Kind::Configuration => "sidecars that use this Configuration fail to start",
            _ => "sidecars treat the field as empty",
        };
        return missing_key(resource, &secret, &key, effect);
    }
    let text = if known.is_empty() {
        "the resource references no Secrets"
    } else {
        "all referenced Secrets exist"
    };
    assess(SECRETS, "True", Reason::AllFound, text)
}

fn missing_key(resource: &Resource, secret: &str, key: &str, effect: &str) -> Assessment {
    let text = format!(
        "Secret {secret:?} in namespace {} has no key {key:?}, so {effect}; add the key, or \
         correct secretKeyRef",
        resource.namespace()
    );
    assess(SECRETS, "False", Reason::SecretKeyNotFound, text)
}

/// Assesses the reference to a secret store other than Kubernetes.
pub(super) fn secret_store(store: &str, namespace: &str, components: &[&Resource]) -> Assessment {
    if has_secret_store(components, store) {
        let text = format!("sidecars read the secrets from secret store {store:?}");
        return assess(SECRETS, "True", Reason::SecretStoreFound, text);
    }
    let text = format!(
        "auth.secretStore: there is no Component {store:?} of type secretstores.* in namespace \
         {namespace}, so sidecars wait for it; create it, or correct the name"
    );
    assess(SECRETS, "False", Reason::SecretStoreNotFound, text)
}

/// Returns true if `components` include the secret store called `name`.
pub(crate) fn has_secret_store(components: &[&Resource], name: &str) -> bool {
    let mut named = components.iter().filter(|store| store.name() == name);
    named.any(|store| is_secret_store(&store.to_value()["spec"]))
}
