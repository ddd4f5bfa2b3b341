//! Components, Subscriptions and the rest: whether sidecars can use them.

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
    status::{self, REFERENCES, StatusInputs, is_fault, missing_components},
};

use crate::finding::Findings;
use crate::{Facts, ObjectKey, Source};

/// What only the operator finds out: Secrets are not read here, and an app may come later.
const WRITTEN: [Reason; 4] = [
    Reason::SecretNotFound,
    Reason::SecretKeyNotFound,
    Reason::SecretForbidden,
    Reason::AppNotFound,
];

/// What the operator writes into the status, also where it does not run.
pub(super) fn conditions(facts: &Facts, found: &mut Findings) {
    let components = facts.components();
    for (key, resource) in &facts.resources {
        let near = components.get(resource.namespace());
        let faults = faults(facts, resource, near.map_or(&[], Vec::as_slice));
        let written = resource.conditions().iter();
        let named = |it: &Condition| Some((Reason::named(&it.reason)?, it.message.clone()));
        let written = written
            .filter_map(named)
            .filter(|it| WRITTEN.contains(&it.0));
        for (reason, message) in faults.iter().filter_map(named).chain(written) {
            found.add(reason, key, message);
        }
    }
}

/// Components that are missing are told by `references`. A secret store is only where all are known.
fn faults(facts: &Facts, resource: &Resource, components: &[&Resource]) -> Vec<Condition> {
    let inputs = StatusInputs {
        secrets: &BTreeMap::new(),
        components,
        apps: None,
    };
    let is_known = facts.is_complete(Source::Resources(Kind::Component));
    let is_missing = |it: &Condition| it.reason == Reason::SecretStoreNotFound.name();
    let mut faults = status::conditions(resource, inputs, facts.time);
    faults.retain(|it| is_fault(it) && it.type_ != REFERENCES && (is_known || !is_missing(it)));
    faults
}

pub(super) fn references(facts: &Facts, found: &mut Findings) {
    let components = facts.components();
    for (key, resource) in &facts.resources {
        let near = components
            .get(&*key.namespace)
            .map_or(&[][..], Vec::as_slice);
        for (reason, message) in missing_components(resource, near) {
            found.add(reason, key, message);
        }
    }
}

pub(super) fn components(facts: &Facts, found: &mut Findings) {
    for (key, spec) in facts.specs(Kind::Component) {
        let kind = spec["type"].as_str().unwrap_or_default();
        if ["state.in-memory", "pubsub.in-memory"].contains(&kind) {
            found.add(InMemoryComponent, key, format!("its type is {kind}"));
        }
        let entries = spec["metadata"].as_array().into_iter().flatten();
        for entry in entries.filter(|it| is_plain_secret(it)) {
            let message = format!("spec.metadata: {} has a value", entry["name"]);
            found.add(PlaintextSecret, key, message);
        }
    }
}

/// In a namespace with one app there is nobody to keep out, and nobody to call.
pub(super) fn scopes(facts: &Facts, found: &mut Findings) {
    let mut apps = BTreeMap::<_, usize>::new();
    for (namespace, _) in facts.apps() {
        *apps.entry(namespace).or_default() += 1;
    }
    for (key, component) in &facts.resources {
        if component.kind() == Kind::Component && component.scopes().is_empty() {
            match apps.get(&*key.namespace) {
                None => drop(found.add(ResourceNeverLoaded, key, "its namespace has no app")),
                Some(1) => {}
                Some(apps) => drop(found.add(NoScopes, key, format!("{apps} apps load it"))),
            }
        }
    }
    let resiliencies = facts.resources.values();
    for resiliency in resiliencies.filter(|it| it.kind() == Kind::Resiliency) {
        apps.remove(resiliency.namespace());
    }
    for (namespace, apps) in apps.into_iter().filter(|(_, apps)| *apps > 1) {
        let message = format!("it has {apps} apps, and no Resiliency");
        found.add(NoResiliency, &ObjectKey::of_namespace(namespace), message);
    }
}

/// By the names that Dapr's components have for passwords and keys, and by what connection strings
/// have. Values are never shown.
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
    let (name, value) = (text("name"), text("value"));
    let is_secret = NAMES.iter().any(|ending| name.ends_with(ending));
    !value.is_empty() && (is_secret || PARTS.iter().any(|part| value.contains(part)))
}

/// Callers name the app alone, in whichever namespace it is, and `HTTPEndpoint`s in the same way.
pub(super) fn targets(facts: &Facts, found: &mut Findings) {
    let apps: BTreeSet<&str> = facts.apps().into_iter().map(|(_, id)| id).collect();
    // Collected separately, so that they cannot displace findings that tenants see.
    let mut missing = Findings::default();
    for (key, spec) in facts.specs(Kind::Resiliency) {
        let endpoint = |name: &str| facts.resource(Kind::HttpEndpoint, &key.namespace, name);
        let exists = |name: &str| apps.contains(name) || endpoint(name).is_some();
        let names = spec["targets"]["apps"].as_object().into_iter().flatten();
        for (name, _) in names.filter(|(name, _)| !exists(name)) {
            let message = format!("spec.targets.apps: there is no app {name:?}");
            missing
                .add(PolicyWithoutTarget, key, message)
                .reveals_other_namespaces = true;
        }
    }
    found.0.append(&mut missing.0);
}
