//! Checks that sidecars can use Components, Subscriptions and other Dapr resources.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use trilby_crds::status::Condition;
use trilby_diagnostics::Reason::{
    self, InMemoryComponent, NoResiliency, NoScopes, PlaintextSecret, PolicyWithoutTarget,
    ResourceNeverLoaded,
};
use trilby_model::Kind;
use trilby_operator_core::{
    resource::Resource,
    status::{self, READY, REFERENCES, StatusInputs, is_fault, missing_components},
};

use crate::finding::Findings;
use crate::{FactSource, Facts, ObjectKey};

/// The finding reasons that the checks copy from the operator's status conditions. The checks
/// cannot determine these reasons themselves. They read no Secret that the operator reports on,
/// and cannot tell whether a missing app will be deployed later.
const OPERATOR_ONLY_REASONS: [Reason; 4] = [
    Reason::SecretNotFound,
    Reason::SecretKeyNotFound,
    Reason::SecretForbidden,
    Reason::AppNotFound,
];

/// Reports the same problems that the operator writes to the status of a resource. This check
/// detects most of these problems itself, so it also works if the operator is not running.
pub(super) fn conditions(facts: &Facts, findings: &mut Findings) {
    let components = facts.components();
    for (key, resource) in &facts.resources {
        let neighbors = components.get(resource.namespace());
        let faults = faults(facts, resource, neighbors.map_or(&[], Vec::as_slice));
        let written = resource.conditions().iter();
        let named = |condition: &Condition| {
            Some((
                Reason::of_finding(&condition.reason)?,
                condition.message.clone(),
            ))
        };
        let written = written
            .filter(|condition| condition.type_ != READY)
            .filter_map(named)
            .filter(|(reason, _)| OPERATOR_ONLY_REASONS.contains(reason));
        for (reason, message) in faults.iter().filter_map(named).chain(written) {
            findings.add(reason, key, message);
        }
    }
}

/// Computes the conditions that report a problem with `resource`.
///
/// References to missing Components are not reported here, because `references` reports them. A
/// missing secret store is reported only if all Components are known.
fn faults(facts: &Facts, resource: &Resource, components: &[&Resource]) -> Vec<Condition> {
    let inputs = StatusInputs {
        secrets: &facts.secrets_of(resource),
        components,
        apps: None,
    };
    let is_known = facts.is_complete(FactSource::Resources(Kind::Component));
    let is_missing = |condition: &Condition| condition.reason == Reason::SecretStoreNotFound.name();
    let mut faults = status::conditions(resource, inputs, facts.time);
    faults.retain(|condition| {
        is_fault(condition) && condition.type_ != REFERENCES && (is_known || !is_missing(condition))
    });
    faults
}

pub(super) fn references(facts: &Facts, findings: &mut Findings) {
    let components = facts.components();
    for (key, resource) in &facts.resources {
        let neighbors = components
            .get(&*key.namespace)
            .map_or(&[][..], Vec::as_slice);
        for (reason, message) in missing_components(resource, neighbors) {
            findings.add(reason, key, message);
        }
    }
}

pub(super) fn components(facts: &Facts, findings: &mut Findings) {
    for (key, spec) in facts.specs(Kind::Component) {
        let kind = spec["type"].as_str().unwrap_or_default();
        if ["state.in-memory", "pubsub.in-memory"].contains(&kind) {
            findings.add(
                InMemoryComponent,
                key,
                format!("the Component has the in-memory type {kind}"),
            );
        }
        let entries = spec["metadata"].as_array().into_iter().flatten();
        for entry in entries.filter(|entry| is_plain_secret(entry)) {
            let message = format!(
                "spec.metadata: {} contains a secret in plain text",
                entry["name"]
            );
            findings.add(PlaintextSecret, key, message);
        }
    }
}

/// Reports Components without scopes and namespaces without a Resiliency. A namespace with a single
/// app is skipped, because there is no other app to exclude or to call.
pub(super) fn scopes(facts: &Facts, findings: &mut Findings) {
    let mut apps = BTreeMap::<_, usize>::new();
    for (namespace, _) in facts.apps() {
        *apps.entry(namespace).or_default() += 1;
    }
    for (key, component) in &facts.resources {
        if component.kind() == Kind::Component && component.scopes().is_empty() {
            match apps.get(&*key.namespace) {
                None => drop(findings.add(
                    ResourceNeverLoaded,
                    key,
                    "no app in the namespace loads the Component",
                )),
                Some(1) => {}
                Some(apps) => drop(findings.add(
                    NoScopes,
                    key,
                    format!("the Component has no scopes, so {apps} apps load it"),
                )),
            }
        }
    }
    let resiliencies = facts.resources.values();
    for resiliency in resiliencies.filter(|resource| resource.kind() == Kind::Resiliency) {
        apps.remove(resiliency.namespace());
    }
    for (namespace, apps) in apps.into_iter().filter(|(_, apps)| *apps > 1) {
        let message = format!("the namespace has {apps} apps but no Resiliency");
        findings.add(NoResiliency, &ObjectKey::of_namespace(namespace), message);
    }
}

/// Returns true if a Component metadata entry holds a secret in plain text.
///
/// Matches the names that Dapr components use for passwords and keys, and credentials in connection
/// strings. Findings never include the value.
fn is_plain_secret(entry: &Value) -> bool {
    const NAMES: [&str; 8] = [
        "password",
        "secret",
        "secretkey",
        "accountkey",
        "privatekey",
        "apikey",
        "authtoken",
        "accesstoken",
    ];
    const PARTS: [&str; 3] = ["password=", "accountkey=", "sharedaccesskey="];
    let text = |field: &str| entry[field].as_str().unwrap_or_default().to_lowercase();
    let name = text("name");
    let value = text("value");
    let is_secret = NAMES.iter().any(|ending| name.ends_with(ending));
    !value.is_empty() && (is_secret || PARTS.iter().any(|part| value.contains(part)))
}

/// Checks that the target apps of each Resiliency exist. Targets do not specify a namespace, so
/// they can match an app in any namespace. A target can also be the name of an `HTTPEndpoint`.
pub(super) fn targets(facts: &Facts, findings: &mut Findings) {
    let apps: BTreeSet<&str> = facts.apps().into_iter().map(|(_, id)| id).collect();
    // Collected separately, so that they cannot displace findings that tenants see.
    let mut missing = Findings::default();
    for (key, spec) in facts.specs(Kind::Resiliency) {
        let endpoint = |name: &str| facts.resource(Kind::HttpEndpoint, &key.namespace, name);
        let exists = |name: &str| apps.contains(name) || endpoint(name).is_some();
        let names = spec["targets"]["apps"].as_object().into_iter().flatten();
        for (name, _) in names.filter(|(name, _)| !exists(name)) {
            let message = format!("spec.targets.apps: app {name:?} does not exist");
            missing
                .add(PolicyWithoutTarget, key, message)
                .reveals_other_namespaces = true;
        }
    }
    findings.0.append(&mut missing.0);
}
