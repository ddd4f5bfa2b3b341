//! The Resources pages: the list of Dapr resources, and the details of one resource.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use trilby_check_core::{Finding, ObjectKey};
use trilby_model::Kind;
use trilby_operator_core::resource::Resource;

use super::common::{findings_part, urgent};
use crate::app_index::AppSummary;
use crate::content::{Cell, Content, Part, Table, Tone};
use crate::listing::listing;
use crate::{Query, View, app, mask};

const COLUMNS: &[&str] = &["Name", "Kind", "Namespace", "State", "Type", "Used by"];

/// Builds the Resources page. By default, the least healthy resources are listed first.
pub(crate) fn resources(view: View<'_>, query: &Query) -> Content {
    let apps = view.namespaces().collect();
    let findings = worst(view);
    let mut all: Vec<_> = view
        .resources()
        .map(|entry| (tone(&findings, entry.0), entry))
        .collect();
    all.sort_by_key(|(tone, _)| *tone);
    let rows = all.into_iter().map(|(tone, (key, resource))| {
        let state = match tone {
            Tone::Critical => "Critical",
            Tone::Warning => "Warning",
            _ => "OK",
        };
        let users = users(&apps, resource).len();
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
        "No Dapr resources found, or you do not have permission to view them.",
        rows,
    );
    listing("Resources", table, &["Kind", "Namespace", "State"], query)
}

/// Returns the most severe finding of each object. Only critical and warning findings are
/// considered.
fn worst(view: View<'_>) -> BTreeMap<&ObjectKey, &Finding> {
    // Findings are sorted most severe first. Reverse them, because the map keeps the last entry for
    // each key.
    let findings: Vec<_> = urgent(view).collect();
    findings
        .into_iter()
        .rev()
        .flat_map(|finding| finding.objects().map(move |key| (key, finding)))
        .collect()
}

fn tone(findings: &BTreeMap<&ObjectKey, &Finding>, key: &ObjectKey) -> Tone {
    let tone = findings.get(key).map(|finding| Tone::of(finding.severity));
    tone.unwrap_or(Tone::Good)
}

/// Returns the apps whose sidecars can load `resource`, sorted by app ID.
fn users<'a>(apps: &BTreeMap<&str, &'a [AppSummary]>, resource: &Resource) -> Vec<&'a AppSummary> {
    let in_namespace = apps.get(resource.namespace()).copied().unwrap_or_default();
    let scopes: BTreeSet<_> = resource.scopes().iter().collect();
    if scopes.is_empty() {
        let users = in_namespace.iter().filter(|app| app.uses(resource));
        return users.collect();
    }
    let positions = scopes
        .into_iter()
        .filter_map(|id| in_namespace.binary_search_by(|app| (*app.id).cmp(id)).ok());
    positions.map(|position| &in_namespace[position]).collect()
}

pub(crate) fn resource(view: View<'_>, kind: Kind, namespace: &str, name: &str) -> Option<Content> {
    let requested = ObjectKey::new(kind.name(), namespace, name);
    let (key, resource) = view.resources().find(|(key, _)| **key == requested)?;
    let apps = view.namespaces().collect();
    let findings = view
        .findings()
        .filter(|finding| finding.objects().any(|object| object == key));
    let mut parts: Vec<Part> = findings_part(view, findings).into_iter().collect();
    let rows = users(&apps, resource).into_iter().map(|app| {
        let id = &app.id;
        vec![
            Cell::of(id).link(app::path(namespace, id)),
            app.health.cell(),
        ]
    });
    parts.push(Part::Table(Table::new(
        "Apps with access",
        &["App", "Health"],
        "No app in this namespace is in the scope of this resource or refers to it.",
        rows,
    )));
    parts.push(Part::Table(conditions(resource)));
    parts.push(Part::Text("Manifest", manifest(resource)));
    Some(Content::new(key.to_string(), parts))
}

/// Builds the table of the status conditions that the operator has set.
fn conditions(resource: &Resource) -> Table {
    let rows = resource.conditions().iter().map(|condition| {
        vec![
            Cell::of(&condition.type_),
            Cell::of(&condition.status),
            Cell::of(&condition.reason),
            Cell::of(&condition.message),
        ]
    });
    Table::new(
        "Conditions",
        &["Condition", "Status", "Reason", "Message"],
        "No conditions. The Trilby operator has not reconciled this resource yet, or the cluster \
         runs Dapr's operator, which does not set conditions.",
        rows,
    )
}

/// Returns the resource as YAML, with secrets redacted. The metadata is omitted, because an
/// annotation can contain an unredacted copy of the applied manifest.
fn manifest(resource: &Resource) -> String {
    let mut object = resource.to_value();
    let fields = ["auth", "spec", "scopes"].into_iter();
    let fields = fields.map(|field| (field.to_owned(), object[field].take()));
    let mut shown = Value::Object(fields.filter(|(_, value)| !value.is_null()).collect());
    mask::specification(&mut shown);
    trilby_config::yaml::to_string(&shown).unwrap_or_default()
}
