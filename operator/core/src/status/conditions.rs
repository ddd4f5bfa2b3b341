//! Computes the status conditions of a resource.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use trilby_crds::status::Condition;
use trilby_diagnostics::{
    Reason,
    lint::{Effect, Problem, problems},
};
use trilby_model::{Kind, NamespacedName};

use super::actor_store::second_store;
use super::apps::Apps;
use super::references::missing_components;
use crate::resource::Resource;
use crate::secrets::{first_missing_key, foreign_store};

const VALID: &str = "Valid";
const SECRETS: &str = "SecretsResolved";
/// Type of the condition that reports whether all Components referenced by a resource exist.
pub const REFERENCES: &str = "ReferencesResolved";
const SCOPES: &str = "ScopesMatched";
const MANAGED_TYPES: [&str; 4] = [VALID, SECRETS, REFERENCES, SCOPES];

/// How long the operator may take to write the first status of a new resource. A condition with a
/// later transition time is assumed to have changed since the first status.
const FIRST_STATUS_TIME: SignedDuration = SignedDuration::from_secs(15);

/// Interval at which referenced Secrets are checked again. The operator does not watch Secrets.
const SECRET_CHECK_INTERVAL: Duration = Duration::from_mins(2);

/// How long an app listed in `scopes` may be missing before a problem is reported. Users often
/// apply resources before they deploy the apps.
const APP_TIMEOUT: Duration = Duration::from_mins(10);

/// Minimum and maximum interval between checks for a missing dependency of a resource.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_secs(2), Duration::from_mins(1)];

/// Maximum length of a condition message, in bytes.
const MAX_MESSAGE_BYTES: usize = 1000;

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

/// The cluster state that the status of a resource depends on.
#[derive(Clone, Copy, Debug)]
pub struct StatusInputs<'a> {
    /// The lookup result for each Kubernetes Secret that the resource references.
    pub secrets: &'a BTreeMap<Box<str>, Presence>,
    /// The Components in the resource's namespace.
    pub components: &'a [&'a Resource],
    /// The known apps. `None` until the pods have been listed.
    pub apps: Option<&'a Apps>,
}

/// A computed condition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assessment {
    /// The condition, as the status stores it.
    pub condition: Condition,
    /// The catalog entry of the condition's reason.
    pub reason: Reason,
}

/// The status update and Events to write for a resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StatusPlan {
    /// All conditions of the status.
    pub conditions: Vec<Condition>,
    /// The conditions that started failing or now fail with a different message. An Event is
    /// published for each of these conditions.
    pub worsened: Vec<Assessment>,
}

/// Returns the delay until a resource with these conditions must be checked again, even if no watch
/// event arrives. Returns `None` if no check is needed.
///
/// If a dependency is missing, the delay grows over time. The delay is the time since the
/// dependency went missing, clamped to `RETRY_INTERVALS`.
pub fn next_check(
    resource: &Resource,
    conditions: &[Condition],
    now: Timestamp,
) -> Option<Duration> {
    // Problems within the resource itself change only when the resource changes.
    let is_own = |condition: &Condition| {
        condition.type_ == VALID && condition.reason != Reason::SidecarStartFails.name()
            || !MANAGED_TYPES.contains(&&*condition.type_)
    };
    let faults = conditions
        .iter()
        .filter(|condition| is_fault(condition) && !is_own(condition));
    if let Some(age) = faults.map(|condition| age(condition, now)).min() {
        let [first, max] = RETRY_INTERVALS;
        return Some(age.clamp(first, max));
    }
    if !resource.secrets().is_empty() {
        return Some(SECRET_CHECK_INTERVAL);
    }
    let awaits_app = conditions
        .iter()
        .any(|condition| condition.reason == Reason::WaitingForApp.name());
    awaits_app.then_some(APP_TIMEOUT)
}

/// Returns true if the status reports that all Secrets of the resource exist.
pub fn has_secrets(resource: &Resource) -> bool {
    let mut conditions = resource.conditions().iter();
    conditions.any(|condition| condition.type_ == SECRETS && !is_fault(condition))
}

/// Returns true if all Secrets of the resource existed at some point. In that case, sidecars may
/// have loaded the resource.
pub fn had_secrets(resource: &Resource) -> bool {
    has_secrets(resource) || has_lost_secrets(resource)
}

/// Returns true if the `SecretsResolved` condition changed after it was first written.
fn has_lost_secrets(resource: &Resource) -> bool {
    let created = resource.to_value()["metadata"]["creationTimestamp"].take();
    let created = created.as_str().and_then(|time| time.parse().ok());
    let is_later = |condition: &Condition| {
        let since = condition
            .last_transition_time
            .parse()
            .unwrap_or(Timestamp::MAX);
        since.duration_since(created.unwrap_or_default()) > FIRST_STATUS_TIME
    };
    let mut conditions = resource.conditions().iter();
    conditions.any(|condition| condition.type_ == SECRETS && is_later(condition))
}

/// Returns the time since the last transition of a condition.
fn age(condition: &Condition, now: Timestamp) -> Duration {
    let since: Timestamp = condition.last_transition_time.parse().unwrap_or_default();
    now.duration_since(since).unsigned_abs()
}

/// Returns the status update for a resource, or `None` if its status is up to date.
pub fn plan(resource: &Resource, inputs: StatusInputs<'_>, now: Timestamp) -> Option<StatusPlan> {
    let before = resource.conditions();
    let mut conditions = Vec::new();
    let mut worsened = Vec::new();
    for mut assessment in assessments(resource, inputs, now) {
        let new = &mut assessment.condition;
        let old = before.iter().find(|old| old.type_ == new.type_);
        let since = old.filter(|old| old.status == new.status);
        new.last_transition_time =
            since.map_or_else(|| to_second(now), |old| old.last_transition_time.clone());
        new.observed_generation = resource.generation();
        worsened.extend(is_worse(old, new).then(|| assessment.clone()));
        conditions.push(assessment.condition);
    }
    let kept = before.iter().filter(|old| {
        let is_undecided = inputs.apps.is_none() && old.type_ == SCOPES;
        is_undecided || !MANAGED_TYPES.contains(&old.type_.as_str())
    });
    conditions.extend(kept.cloned());
    let same = conditions.len() == before.len()
        && conditions
            .iter()
            .all(|condition| before.contains(condition));
    (!same).then_some(StatusPlan {
        conditions,
        worsened,
    })
}

/// Returns true if a condition reports a problem.
pub fn is_fault(condition: &Condition) -> bool {
    condition.status != "True" && condition.reason != Reason::WaitingForApp.name()
}

fn is_worse(old: Option<&Condition>, new: &Condition) -> bool {
    is_fault(new) && old.is_none_or(|old| old.status != new.status || old.message != new.message)
}

/// Formats a timestamp with a precision of one second, as Kubernetes does.
fn to_second(time: Timestamp) -> String {
    time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

/// Computes the current conditions of a resource. Returns only the conditions that apply to its
/// kind and that can be determined from `inputs`.
pub fn conditions(resource: &Resource, inputs: StatusInputs<'_>, now: Timestamp) -> Vec<Condition> {
    let assessments = assessments(resource, inputs, now).into_iter();
    assessments.map(|assessment| assessment.condition).collect()
}

fn assessments(resource: &Resource, inputs: StatusInputs<'_>, now: Timestamp) -> Vec<Assessment> {
    use Kind::{Component, Configuration, HttpEndpoint, McpServer, Resiliency, Subscription};
    let object = resource.to_value();
    let mut problems = problems(resource.kind().name(), &object);
    problems.extend(second_store(resource, inputs.components));
    let mut conditions = vec![valid(&problems)];
    if let Component | Configuration | HttpEndpoint | McpServer = resource.kind() {
        conditions.push(match foreign_store(resource.kind(), &object) {
            Some(store) => secret_store(store, resource.namespace(), inputs.components),
            None => secrets(resource, &object, inputs.secrets),
        });
    }
    if let Configuration | Resiliency | Subscription = resource.kind() {
        conditions.push(references(&missing_components(resource, inputs.components)));
    }
    if resource.kind() != Configuration {
        conditions.extend(inputs.apps.map(|apps| scopes(resource, apps, now)));
    }
    conditions
}

fn valid(problems: &[Problem]) -> Assessment {
    let texts: Vec<String> = problems.iter().map(ToString::to_string).collect();
    let texts = texts.join("; ");
    let (status, reason) = match problems.iter().map(|problem| problem.effect).max() {
        None => return assess(VALID, "True", Reason::NoProblem, "no problem was found"),
        Some(Effect::Ignored) => ("False", Reason::InvalidFieldsIgnored),
        Some(Effect::MayFail) => ("Unknown", Reason::SidecarStartMayFail),
        Some(Effect::Fails) => ("False", Reason::SidecarStartFails),
    };
    assess(VALID, status, reason, texts)
}

fn secrets(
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
    if let Some((secret, key)) = missing_key(resource, object, known) {
        let effect = match resource.kind() {
            Kind::Configuration => "sidecars that use this Configuration fail to start",
            _ => "sidecars treat the field as empty",
        };
        let text = format!(
            "Secret {secret:?} in namespace {namespace} has no key {key:?}, so {effect}; add the \
             key, or correct secretKeyRef"
        );
        return assess(SECRETS, "False", Reason::SecretKeyNotFound, text);
    }
    let text = if known.is_empty() {
        "the resource references no Secrets"
    } else {
        "all referenced Secrets exist"
    };
    assess(SECRETS, "True", Reason::AllFound, text)
}

/// Finds the first reference to a key that is missing from an existing Secret. Returns the Secret
/// name and the key.
fn missing_key(
    resource: &Resource,
    object: &Value,
    known: &BTreeMap<Box<str>, Presence>,
) -> Option<(String, String)> {
    let has = |secret: &str, key: &str| match known.get(secret) {
        Some(Presence::Found(keys)) => keys.contains(key),
        _ => true,
    };
    first_missing_key(resource.kind(), object, has)
}

fn secret_store(store: &str, namespace: &str, components: &[&Resource]) -> Assessment {
    let mut named = components
        .iter()
        .filter(|component| component.name() == store);
    if named.any(|component| is_secret_store(&component.to_value()["spec"])) {
        let text = format!("sidecars read the secrets from secret store {store:?}");
        return assess(SECRETS, "True", Reason::SecretStoreFound, text);
    }
    let text = format!(
        "auth.secretStore: there is no Component {store:?} of type secretstores.* in namespace \
         {namespace}, so sidecars wait for it; create it, or correct the name"
    );
    assess(SECRETS, "False", Reason::SecretStoreNotFound, text)
}

/// Returns true if a Component's `spec` describes a secret store.
pub fn is_secret_store(spec: &Value) -> bool {
    let type_ = spec["type"].as_str();
    type_.is_some_and(|type_| type_.starts_with("secretstores."))
}

fn references(missing: &[(Reason, String)]) -> Assessment {
    let Some((reason, _)) = missing.first() else {
        let text = "all referenced Components exist";
        return assess(REFERENCES, "True", Reason::AllFound, text);
    };
    let texts: Vec<&str> = missing.iter().map(|(_, text)| text.as_str()).collect();
    let text = format!("{}; {}", texts.join("; "), reason.remedy());
    assess(REFERENCES, "False", *reason, text)
}

fn scopes(resource: &Resource, apps: &Apps, now: Timestamp) -> Assessment {
    let namespace = resource.namespace();
    let scopes = resource.scopes();
    let unknown = scopes
        .iter()
        .filter(|scope| !apps.knows(&NamespacedName::new(namespace, scope)));
    let Some(unknown) = quoted(unknown.map(|scope| &**scope)) else {
        let text = if scopes.is_empty() {
            format!("the resource applies to all apps in namespace {namespace}")
        } else {
            "all apps in scopes exist".to_owned()
        };
        return assess(SCOPES, "True", Reason::AllFound, text);
    };
    let text = format!("no pod with a sidecar in namespace {namespace} has the app ID {unknown}");
    if !is_overdue(resource, now) {
        return assess(
            SCOPES,
            "Unknown",
            Reason::WaitingForApp,
            format!("{text} yet"),
        );
    }
    let text = format!("scopes: {text}; correct the scope, or the annotation dapr.io/app-id");
    assess(SCOPES, "False", Reason::AppNotFound, text)
}

/// Returns true if the status shows that an app in the resource's `scopes` has been missing for too
/// long.
fn is_overdue(resource: &Resource, now: Timestamp) -> bool {
    let mut conditions = resource.conditions().iter();
    let before = conditions.find(|condition| condition.type_ == SCOPES);
    before.is_some_and(|before| {
        before.status == "False"
            || (before.reason == Reason::WaitingForApp.name() && age(before, now) >= APP_TIMEOUT)
    })
}

/// Formats names as a quoted, comma-separated list. Returns `None` if there are no names.
fn quoted<'a>(names: impl Iterator<Item = &'a str>) -> Option<String> {
    let names: Vec<String> = names.map(|name| format!("{name:?}")).collect();
    (!names.is_empty()).then(|| names.join(", "))
}

fn assess(type_: &str, status: &str, reason: Reason, message: impl Into<String>) -> Assessment {
    let mut message = message.into();
    message.truncate(message.floor_char_boundary(MAX_MESSAGE_BYTES));
    let condition = Condition {
        type_: type_.to_owned(),
        status: status.to_owned(),
        reason: reason.name().to_owned(),
        message,
        observed_generation: None,
        last_transition_time: String::new(),
    };
    Assessment { condition, reason }
}

#[cfg(test)]
mod tests;
