//! Which resources are there, do they work, and who uses them?

use std::collections::BTreeMap;

use serde_json::Value;
use trilby_check_core::{Finding, ObjectKey};
use trilby_model::Kind;
use trilby_operator_core::resource::Resource;

use super::{found, urgent};
use crate::app_index::AppSummary;
use crate::content::{Cell, Content, Part, Table, Tone};
use crate::listing::listing;
use crate::{Query, View, app, mask};

const COLUMNS: &[&str] = &["Name", "Kind", "Namespace", "State", "Type", "Used by"];

/// The worst first, unless the query says otherwise.
pub(crate) fn resources(view: View<'_>, query: &Query) -> Content {
    let apps = view.namespaces().collect();
    let findings = worst(view);
    let mut all: Vec<_> = view
        .resources()
        .map(|it| (tone(&findings, it.0), it))
        .collect();
    all.sort_by_key(|it| it.0);
    let rows = all.into_iter().map(|(tone, (key, resource))| {
        let state = match tone {
            Tone::Critical => "Critical",
            Tone::Warning => "Warning",
            _ => "OK",
        };
        let users = users(&apps, resource).count();
        let kind = resource.to_value()["spec"]["type"].take();
        vec![
            Cell::of(&key.name).link(view.link(key)),
            Cell::of(&key.kind),
            Cell::of(&key.namespace),
            Cell::of(state).tone(tone),
            Cell::of(kind.as_str().unwrap_or_default()),
            Cell::number(users),
        ]
    });
    let table = Table::new(
        "Resources",
        COLUMNS,
        "There are no Components, Subscriptions or others that you may see.",
        rows,
    );
    listing("Resources", table, &["Kind", "Namespace", "State"], query)
}

/// The worst finding of each object.
fn worst(view: View<'_>) -> BTreeMap<&ObjectKey, &Finding> {
    // The worst come first, and the last of a key counts.
    let findings: Vec<_> = urgent(view).collect();
    findings
        .into_iter()
        .rev()
        .flat_map(|it| it.objects().map(move |key| (key, it)))
        .collect()
}

fn tone(findings: &BTreeMap<&ObjectKey, &Finding>, key: &ObjectKey) -> Tone {
    let tone = findings.get(key).map(|it| Tone::of(it.severity));
    tone.unwrap_or(Tone::Good)
}

/// Apps that may read it.
fn users<'a>(
    apps: &BTreeMap<&str, &'a [AppSummary]>,
    resource: &Resource,
) -> impl Iterator<Item = &'a AppSummary> {
    let near = apps.get(resource.namespace()).copied().unwrap_or_default();
    near.iter().filter(|it| it.uses(resource))
}

pub(crate) fn resource(view: View<'_>, kind: Kind, namespace: &str, name: &str) -> Option<Content> {
    let wanted = ObjectKey::new(kind.name(), namespace, name);
    let (key, resource) = view.resources().find(|it| *it.0 == wanted)?;
    let apps = view.namespaces().collect();
    let findings = view
        .findings()
        .filter(|it| it.objects().any(|it| it == key));
    let mut parts: Vec<Part> = found(view, findings).into_iter().collect();
    let rows = users(&apps, resource).map(|app| {
        let (id, (state, tone)) = (&app.id, app.state);
        vec![
            Cell::of(id).link(app::path(namespace, id)),
            Cell::of(state).tone(tone),
        ]
    });
    parts.push(Part::Table(Table::new(
        "Apps that may use it",
        &["App", "State"],
        "No app of its namespace has it in scope, or names it.",
        rows,
    )));
    parts.push(Part::Table(conditions(resource)));
    parts.push(Part::Text("Manifest", manifest(resource)));
    Some(Content::new(key.to_string(), parts))
}

/// What the operator wrote.
fn conditions(resource: &Resource) -> Table {
    let rows = resource.conditions().iter().map(|it| {
        vec![
            Cell::of(&it.type_),
            Cell::of(&it.status),
            Cell::of(&it.reason),
            Cell::of(&it.message),
        ]
    });
    Table::new(
        "Conditions",
        &["Condition", "Status", "Reason", "Message"],
        "The operator wrote none: it is Dapr's own, or has not seen the resource yet.",
        rows,
    )
}

/// Without metadata: annotations may repeat the whole resource as it was applied.
fn manifest(resource: &Resource) -> String {
    let mut object = resource.to_value();
    let fields = ["auth", "spec", "scopes"].into_iter();
    let fields = fields.map(|it| (it.to_owned(), object[it].take()));
    let mut shown = Value::Object(fields.filter(|it| !it.1.is_null()).collect());
    mask::specification(&mut shown);
    trilby_config::yaml::to_string(&shown).unwrap_or_default()
}
