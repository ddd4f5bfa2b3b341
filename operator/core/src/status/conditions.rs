//! Computes the status conditions of a resource.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use trilby_crds::status::Condition;
use trilby_diagnostics::{
    Reason,
    lint::{Effect, Problem, problems},
};
use trilby_model::{Kind, NamespacedName};

use super::actor_store::second_store;
use super::apps::Apps;
use super::assessment::{Assessment, assess, is_fault, quoted};
use super::ready::{READY, Readiness, ready};
use super::references::missing_components;
use super::secrets::{Presence, SECRETS, secret_store, secrets};
use crate::resource::Resource;
use crate::secrets::foreign_store;

const VALID: &str = "Valid";
/// Type of the condition that reports whether all Components referenced by a resource exist.
pub const REFERENCES: &str = "ReferencesResolved";
const SCOPES: &str = "ScopesMatched";
const MANAGED_TYPES: [&str; 5] = [VALID, SECRETS, REFERENCES, SCOPES, READY];

/// How long an app listed in `scopes` may be missing before a problem is reported. Users often
/// apply resources before they deploy the apps.
const APP_TIMEOUT: Duration = Duration::from_mins(10);

/// Minimum and maximum interval between checks for a missing dependency of a resource.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_secs(2), Duration::from_mins(1)];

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

/// The status update and Events to write for a resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StatusPlan {
    /// The value of `status.observedGeneration`. If it is `None`, the field is removed.
    pub observed_generation: Option<i64>,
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
pub fn next_check(conditions: &[Condition], now: Timestamp) -> Option<Duration> {
    // Problems within the resource itself change only when the resource changes.
    let is_own = |condition: &Condition| {
        condition.type_ == VALID && condition.reason != Reason::SidecarStartFails.name()
            || condition.type_ == READY
            || !MANAGED_TYPES.contains(&&*condition.type_)
    };
    let faults = conditions
        .iter()
        .filter(|condition| is_fault(condition) && !is_own(condition));
    if let Some(age) = faults.map(|condition| age(condition, now)).min() {
        let [first, max] = RETRY_INTERVALS;
        return Some(age.clamp(first, max));
    }
    let awaits_app = conditions
        .iter()
        .any(|condition| condition.reason == Reason::WaitingForApp.name());
    awaits_app.then_some(APP_TIMEOUT)
}

/// Returns the time since the last transition of a condition.
fn age(condition: &Condition, now: Timestamp) -> Duration {
    let since: Timestamp = condition.last_transition_time.parse().unwrap_or_default();
    now.duration_since(since).unsigned_abs()
}

/// Returns the status update for a resource, or `None` if its status is up to date.
pub fn plan(
    resource: &Resource,
    inputs: StatusInputs<'_>,
    readiness: Readiness,
    now: Timestamp,
) -> Option<StatusPlan> {
    let before = resource.conditions();
    let mut conditions = Vec::new();
    let mut worsened = Vec::new();
    let mut assessments = assessments(resource, inputs, now);
    assessments.extend(ready(resource, &assessments, readiness));
    for mut assessment in assessments {
        let new = &mut assessment.condition;
        let old = before.iter().find(|old| old.type_ == new.type_);
        let since = old.filter(|old| old.status == new.status);
        new.last_transition_time =
            since.map_or_else(|| to_second(now), |old| old.last_transition_time.clone());
        new.observed_generation = resource.generation();
        worsened.extend(is_worse(old, new).then(|| assessment.clone()));
        conditions.push(assessment.condition);
    }
    let are_unchanged = conditions.iter().all(|new| before.contains(new));
    let kept = before.iter().filter(|old| {
        let is_undecided = inputs.apps.is_none() && old.type_ == SCOPES;
        is_undecided || !MANAGED_TYPES.contains(&old.type_.as_str())
    });
    conditions.extend(kept.cloned());
    let observed_generation = readiness.observed_generation(resource);
    let same = observed_generation == resource.observed_generation()
        && conditions.len() == before.len()
        && are_unchanged;
    (!same).then_some(StatusPlan {
        observed_generation,
        conditions,
        worsened,
    })
}

/// Returns true if a condition needs an Event. `Ready` only repeats another condition.
fn is_worse(old: Option<&Condition>, new: &Condition) -> bool {
    new.type_ != READY
        && is_fault(new)
        && old.is_none_or(|old| old.status != new.status || old.message != new.message)
}

/// Formats a timestamp with a precision of one second, as Kubernetes does.
fn to_second(time: Timestamp) -> String {
    time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

/// Computes the current conditions of a resource. Returns only the conditions that apply to its
/// kind and that can be determined from `inputs`, without their summary `Ready`.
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
        Some(Effect::Unprotected) => ("False", Reason::ProtectionIneffective),
        Some(Effect::Fails) => ("False", Reason::SidecarStartFails),
    };
    assess(VALID, status, reason, texts)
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

/// Returns the apps in the resource's `scopes` if its current status reports that all of them exist.
pub fn matched_apps(resource: &Resource) -> impl Iterator<Item = NamespacedName> {
    let is_matched = resource.conditions().iter().any(|condition| {
        condition.type_ == SCOPES
            && condition.status == "True"
            && condition.observed_generation == resource.generation()
    });
    let scopes = resource.scopes().iter().filter(move |_| is_matched);
    scopes.map(|scope| NamespacedName::new(resource.namespace(), scope))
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

#[cfg(test)]
mod tests;
