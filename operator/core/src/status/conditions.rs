//! The conditions in the status of a resource.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use trilby_crds::status::Condition;
use trilby_diagnostics::{
    Reason,
    lint::{Effect, Problem, problems},
};
use trilby_model::Kind;

use super::actor_store::second_store;
use super::apps::{App, Apps};
use super::references::missing_components;
use crate::resource::Resource;
use crate::secrets::{foreign_store, lacking};

const VALID: &str = "Valid";
const SECRETS: &str = "SecretsResolved";
/// Type of the condition that what a resource names is there.
pub const REFERENCES: &str = "ReferencesResolved";
const SCOPES: &str = "ScopesMatched";
const OURS: [&str; 4] = [VALID, SECRETS, REFERENCES, SCOPES];

/// A fault that is written so soon after a resource was created has been there from the start.
const FIRST_STATUS_TIME: SignedDuration = SignedDuration::from_secs(15);

/// Reason for as long as an app may still come.
const AWAITED: &str = "WaitingForApp";

/// Until it is checked that Secrets are still there: they are not watched.
const SECRET_CHECK_INTERVAL: Duration = Duration::from_mins(2);

/// How long the app of a scope may be missing before its absence is a fault: many apply resources
/// first and apps afterwards.
const APP_TIMEOUT: Duration = Duration::from_mins(10);

/// The first and the longest wait until what a resource lacks is looked for again.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_secs(2), Duration::from_mins(1)];

/// More than this of a message, in bytes, helps nobody.
const LONGEST_MESSAGE: usize = 1000;

/// Whether a Secret is there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Presence {
    /// It is, and has these keys.
    Found(BTreeSet<Box<str>>),
    /// It is not.
    Missing,
    /// The operator may not look.
    Forbidden,
}

/// What is known beside the resource.
#[derive(Clone, Copy, Debug)]
pub struct StatusInputs<'a> {
    /// Each Kubernetes Secret that the resource refers to.
    pub secrets: &'a BTreeMap<Box<str>, Presence>,
    /// The Components of its namespace.
    pub components: &'a [&'a Resource],
    /// Which apps are there; none while the pods were not listed.
    pub apps: Option<&'a Apps>,
}

/// What has to be written about a resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StatusPlan {
    /// All conditions of the status.
    pub conditions: Vec<Condition>,
    /// Those that do not hold any longer, or for another reason: an Event for each.
    pub worse: Vec<Condition>,
}

/// How long until a resource with these conditions is checked again, though nothing was heard of it. What it
/// lacks is looked for after as long as it has lacked it, in bounds.
pub fn next_check(
    resource: &Resource,
    conditions: &[Condition],
    now: Timestamp,
) -> Option<Duration> {
    // What is wrong with a resource by itself changes with it alone.
    let is_own = |it: &Condition| {
        it.type_ == VALID && it.reason != Reason::SidecarStartFails.name()
            || !OURS.contains(&&*it.type_)
    };
    let faults = conditions.iter().filter(|it| is_fault(it) && !is_own(it));
    if let Some(age) = faults.map(|it| age(it, now)).min() {
        let [first, longest] = RETRY_INTERVALS;
        return Some(age.clamp(first, longest));
    }
    if !resource.secrets().is_empty() {
        return Some(SECRET_CHECK_INTERVAL);
    }
    let awaits_app = conditions.iter().any(|it| it.reason == AWAITED);
    awaits_app.then_some(APP_TIMEOUT)
}

/// Whether the status says that all Secrets of a resource are there.
pub fn has_secrets(resource: &Resource) -> bool {
    let mut conditions = resource.conditions().iter();
    conditions.any(|it| it.type_ == SECRETS && !is_fault(it))
}

/// Whether they were at some time, so that sidecars may have loaded it.
pub fn had_secrets(resource: &Resource) -> bool {
    has_secrets(resource) || has_lost_secrets(resource)
}

/// Whether the condition changed after it was first written.
fn has_lost_secrets(resource: &Resource) -> bool {
    let created = resource.to_value()["metadata"]["creationTimestamp"].take();
    let created = created.as_str().and_then(|it| it.parse().ok());
    let is_later = |it: &Condition| {
        let since = it.last_transition_time.parse().unwrap_or(Timestamp::MAX);
        since.duration_since(created.unwrap_or_default()) > FIRST_STATUS_TIME
    };
    let mut conditions = resource.conditions().iter();
    conditions.any(|it| it.type_ == SECRETS && is_later(it))
}

/// How long a condition has had its status.
fn age(condition: &Condition, now: Timestamp) -> Duration {
    let since: Timestamp = condition.last_transition_time.parse().unwrap_or_default();
    now.duration_since(since).unsigned_abs()
}

/// What has to be written about a resource; none if its status says it already.
pub fn plan(resource: &Resource, inputs: StatusInputs<'_>, now: Timestamp) -> Option<StatusPlan> {
    let before = resource.conditions();
    let mut conditions = conditions(resource, inputs, now);
    let mut worse = Vec::new();
    for new in &mut conditions {
        let old = before.iter().find(|old| old.type_ == new.type_);
        let since = old.filter(|old| old.status == new.status);
        new.last_transition_time =
            since.map_or_else(|| to_second(now), |old| old.last_transition_time.clone());
        new.observed_generation = resource.generation();
        worse.extend(is_worse(old, new).then(|| new.clone()));
    }
    let kept = before.iter().filter(|old| {
        let is_undecided = inputs.apps.is_none() && old.type_ == SCOPES;
        is_undecided || !OURS.contains(&old.type_.as_str())
    });
    conditions.extend(kept.cloned());
    let same = conditions.len() == before.len() && conditions.iter().all(|it| before.contains(it));
    (!same).then_some(StatusPlan { conditions, worse })
}

/// Whether a condition says that something is wrong.
pub fn is_fault(condition: &Condition) -> bool {
    condition.status != "True" && condition.reason != AWAITED
}

fn is_worse(old: Option<&Condition>, new: &Condition) -> bool {
    is_fault(new) && old.is_none_or(|old| old.status != new.status || old.message != new.message)
}

/// To the second, as all times of Kubernetes are.
fn to_second(time: Timestamp) -> String {
    time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

/// What holds now. Only those that the kind can have, and what is known decides.
pub fn conditions(resource: &Resource, inputs: StatusInputs<'_>, now: Timestamp) -> Vec<Condition> {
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

fn valid(problems: &[Problem]) -> Condition {
    let texts: Vec<String> = problems.iter().map(ToString::to_string).collect();
    let texts = texts.join("; ");
    let (status, reason) = match problems.iter().map(|problem| problem.effect).max() {
        None => return condition(VALID, "True", "NoProblem", "no problem was found"),
        Some(Effect::Ignored) => ("False", Reason::InvalidFieldsIgnored),
        Some(Effect::MayFail) => ("Unknown", Reason::SidecarStartMayFail),
        Some(Effect::Fails) => ("False", Reason::SidecarStartFails),
    };
    condition(VALID, status, reason.name(), texts)
}

fn secrets(resource: &Resource, object: &Value, known: &BTreeMap<Box<str>, Presence>) -> Condition {
    let (kind, namespace) = (resource.kind().name(), resource.namespace());
    let which = |presence: &Presence| {
        let found = known.iter().filter(|(_, it)| *it == presence);
        quoted(found.map(|(name, _)| &**name))
    };
    if let Some(missing) = which(&Presence::Missing) {
        let running = match resource.kind() {
            Kind::Component => {
                ", and those that have it wait with changes of Configurations, Resiliencies and HTTPEndpoints"
            }
            _ => "",
        };
        let text = format!(
            "no Secret {missing} in namespace {namespace}; sidecars do not load this {kind} until it \
             exists{running}: create it, or correct secretKeyRef"
        );
        return condition(SECRETS, "False", Reason::SecretNotFound.name(), text);
    }
    if let Some(forbidden) = which(&Presence::Forbidden) {
        let text = format!(
            "the operator may not get Secret {forbidden} of namespace {namespace}: allow its service \
             account to"
        );
        return condition(SECRETS, "False", Reason::SecretForbidden.name(), text);
    }
    if let Some((secret, key)) = missing_key(resource, object, known) {
        let effect = match resource.kind() {
            Kind::Configuration => "sidecars that are to use it do not start",
            _ => "sidecars use the field as if it were empty",
        };
        let text = format!(
            "Secret {secret:?} of namespace {namespace} has no key {key:?}; until it has, {effect}: add \
             the key, or correct secretKeyRef"
        );
        return condition(SECRETS, "False", Reason::SecretKeyNotFound.name(), text);
    }
    let text = if known.is_empty() {
        "it refers to no Secret"
    } else {
        "the Secrets it refers to are there"
    };
    condition(SECRETS, "True", "AllFound", text)
}

/// The first key that a resource refers to and a Secret that is there lacks.
fn missing_key(
    resource: &Resource,
    object: &Value,
    known: &BTreeMap<Box<str>, Presence>,
) -> Option<(String, String)> {
    let has = |secret: &str, key: &str| match known.get(secret) {
        Some(Presence::Found(keys)) => keys.contains(key),
        _ => true,
    };
    lacking(resource.kind(), object, has)
}

fn secret_store(store: &str, namespace: &str, components: &[&Resource]) -> Condition {
    let mut named = components.iter().filter(|it| it.name() == store);
    if named.any(|component| is_secret_store(&component.to_value()["spec"])) {
        let text = format!("sidecars take its secrets from the component {store:?}");
        return condition(SECRETS, "True", "SecretStoreFound", text);
    }
    let text = format!(
        "auth.secretStore: no component {store:?} of a type secretstores.* in namespace {namespace}; \
         sidecars wait for it: create it, or correct the name"
    );
    condition(SECRETS, "False", Reason::SecretStoreNotFound.name(), text)
}

/// Whether the `spec` of a Component is that of a secret store.
pub fn is_secret_store(spec: &Value) -> bool {
    let type_ = spec["type"].as_str();
    type_.is_some_and(|it| it.starts_with("secretstores."))
}

fn references(missing: &[(Reason, String)]) -> Condition {
    let Some((reason, _)) = missing.first() else {
        let text = "the Components that it names are there";
        return condition(REFERENCES, "True", "AllFound", text);
    };
    let texts: Vec<&str> = missing.iter().map(|(_, text)| text.as_str()).collect();
    let text = format!("{}; {}", texts.join("; "), reason.remedy());
    condition(REFERENCES, "False", reason.name(), text)
}

fn scopes(resource: &Resource, apps: &Apps, now: Timestamp) -> Condition {
    let (namespace, scopes) = (resource.namespace(), resource.scopes());
    let unknown = scopes.iter().filter(|scope| {
        !apps.knows(&App {
            namespace: namespace.into(),
            id: (*scope).clone(),
        })
    });
    let Some(unknown) = quoted(unknown.map(|scope| &**scope)) else {
        let text = if scopes.is_empty() {
            format!("it is for every app of namespace {namespace}")
        } else {
            "the apps it is for are there".to_owned()
        };
        return condition(SCOPES, "True", "AllFound", text);
    };
    let text = format!("no pod with a sidecar in namespace {namespace} has the app ID {unknown}");
    if !is_overdue(resource, now) {
        return condition(SCOPES, "Unknown", AWAITED, format!("{text} yet"));
    }
    let text = format!("scopes: {text}; correct the scope, or the annotation dapr.io/app-id");
    condition(SCOPES, "False", Reason::AppNotFound.name(), text)
}

/// Whether an app was awaited for long enough, as the status tells.
fn is_overdue(resource: &Resource, now: Timestamp) -> bool {
    let mut conditions = resource.conditions().iter();
    let before = conditions.find(|it| it.type_ == SCOPES);
    before.is_some_and(|before| {
        before.status == "False" || (before.reason == AWAITED && age(before, now) >= APP_TIMEOUT)
    })
}

/// The names in quotes, if there are some.
fn quoted<'a>(names: impl Iterator<Item = &'a str>) -> Option<String> {
    let names: Vec<String> = names.map(|name| format!("{name:?}")).collect();
    (!names.is_empty()).then(|| names.join(", "))
}

fn condition(type_: &str, status: &str, reason: &str, message: impl Into<String>) -> Condition {
    let mut message = message.into();
    message.truncate(message.floor_char_boundary(LONGEST_MESSAGE));
    Condition {
        type_: type_.to_owned(),
        status: status.to_owned(),
        reason: reason.to_owned(),
        message,
        observed_generation: None,
        last_transition_time: String::new(),
    }
}

#[cfg(test)]
mod tests;
