//! What did the sidecars of this app load?

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use trilby_model::Kind;

use crate::app::Name;
use crate::content::{Cell, Part, Table, Tone};
use crate::{PodResponse, View};

/// Kinds that a sidecar names, and where in its metadata (Dapr: `pkg/api/http/metadata.go`).
const LISTS: [(Kind, &str); 5] = [
    (Kind::Component, "components"),
    (Kind::HttpEndpoint, "httpEndpoints"),
    (Kind::McpServer, "mcpServers"),
    (Kind::Resiliency, "resiliencies"),
    (Kind::WorkflowAccessPolicy, "workflowAccessPolicies"),
];

/// Maximum number of characters that are shown of a name that a pod reported.
pub(super) const MAX_NAME: usize = 253;

/// What a pod said: its name, and the metadata of its sidecar.
type Said<'a> = (&'a str, Value);

pub(crate) fn runtime(view: View<'_>, app: Name<'_>, answers: &[PodResponse]) -> Vec<Part> {
    let read = |it: &PodResponse| serde_json::from_str(it.text.as_ref().ok()?).ok();
    let said = answers
        .iter()
        .filter_map(|it| Some((&*it.request.pod, read(it)?)));
    let said: Vec<Said<'_>> = said.collect();
    let mut parts = pod_errors(view, answers);
    if !said.is_empty() {
        let tables = [
            loaded(view, app, &said),
            subscriptions(&said),
            actors(&said),
            connections(&said),
        ];
        parts.extend(tables.map(Part::Table));
    }
    parts
}

/// Pods that did not answer, by the reason why.
pub(super) fn pod_errors(view: View<'_>, answers: &[PodResponse]) -> Vec<Part> {
    if answers.is_empty() {
        let text = "There is no pod to ask.".to_owned();
        return vec![Part::Note(Tone::Muted, text)];
    }
    let mut causes = BTreeMap::<&str, BTreeSet<&str>>::new();
    for answer in answers {
        if let Err(cause) = &answer.text {
            let pods = causes.entry(view.cause(cause)).or_default();
            pods.insert(&answer.request.pod);
        }
    }
    let notes = causes.into_iter().map(|(cause, pods)| {
        let first = pods.first().copied().unwrap_or_default();
        let others = match pods.len() {
            1 => String::new(),
            all => format!(" and {} more", all - 1),
        };
        let text = format!("{first}{others} did not answer: {cause}");
        Part::Note(Tone::Warning, text)
    });
    notes.collect()
}

/// Shortens untrusted text to `max` characters and an ellipsis.
pub(super) fn truncate(text: &str, max: usize) -> Cow<'_, str> {
    match text.char_indices().nth(max) {
        Some((end, _)) => format!("{}…", &text[..end]).into(),
        None => text.into(),
    }
}

pub(super) fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// What the sidecars should have loaded beside what they have: daprd forgets what it could not start.
fn loaded(view: View<'_>, (namespace, id): Name<'_>, said: &[Said<'_>]) -> Table {
    let mut pods = BTreeMap::<(Kind, String), usize>::new();
    let expected = view.resources().map(|(_, resource)| resource);
    let expected = expected.filter(|it| it.namespace() == namespace && it.is_visible_to(id));
    let expected: BTreeSet<_> = expected
        .map(|it| (it.kind(), it.name().to_owned()))
        .collect();
    let listed = expected
        .iter()
        .filter(|it| LISTS.iter().any(|list| list.0 == it.0));
    pods.extend(listed.map(|it| (it.clone(), 0)));
    for (kind, list) in LISTS {
        for item in said.iter().flat_map(|(_, said)| items(&said[list])) {
            *pods
                .entry((kind, text(&item["name"]).to_owned()))
                .or_default() += 1;
        }
    }
    let rows = pods.into_iter().map(|((kind, name), count)| {
        let tone = if count < said.len() {
            Tone::Critical
        } else {
            Tone::Good
        };
        let is_known = expected.contains(&(kind, name.clone()));
        let remark = (!is_known && view.allows(crate::Permission::Resources(kind), namespace))
            .then_some("not a resource of the namespace");
        let plural = kind.resource_type().plural;
        let link = is_known.then(|| format!("resources/{plural}/{namespace}/{name}"));
        vec![
            Cell::of(name).link(link),
            Cell::of(kind.name()),
            Cell::of(format!("{count} of {} pods", said.len())).tone(tone),
            Cell::of(remark.unwrap_or_default()),
        ]
    });
    Table::new(
        "Loaded resources",
        &["Name", "Kind", "Loaded by", "Remark"],
        "Nothing is there for this app to load.",
        rows,
    )
}

/// Those of all pods, each once.
fn subscriptions(said: &[Said<'_>]) -> Table {
    let all = said
        .iter()
        .flat_map(|(_, said)| items(&said["subscriptions"]));
    let rows: BTreeSet<[String; 5]> = all
        .map(|it| {
            let rules = items(&it["rules"]).map(|rule| match text(&rule["match"]) {
                "" => text(&rule["path"]).to_owned(),
                condition => format!("{} if {condition}", text(&rule["path"])),
            });
            let rules = rules.collect::<Vec<_>>().join(", ");
            let field = |name: &str| text(&it[name]).to_owned();
            [
                field("topic"),
                field("pubsubname"),
                rules,
                field("deadLetterTopic"),
                field("type").to_lowercase(),
            ]
        })
        .collect();
    Table::new(
        "Subscriptions",
        &["Topic", "Pub/sub", "Path", "Dead letter topic", "Type"],
        "The app subscribes to no topic.",
        rows.into_iter().map(|row| row.map(Cell::of).into()),
    )
}

fn actors(said: &[Said<'_>]) -> Table {
    let mut types = BTreeMap::<&str, (i64, usize)>::new();
    for item in said
        .iter()
        .flat_map(|(_, said)| items(&said["actorRuntime"]["activeActors"]))
    {
        let entry = types.entry(text(&item["type"])).or_default();
        entry.0 += item["count"].as_i64().unwrap_or_default();
        entry.1 += 1;
    }
    let rows = types.into_iter().map(|(name, (active, pods))| {
        vec![Cell::of(name), Cell::number(active), Cell::number(pods)]
    });
    Table::new(
        "Actors",
        &["Type", "Active", "Pods"],
        "The app hosts no actors.",
        rows,
    )
}

/// What each sidecar is connected to.
fn connections(said: &[Said<'_>]) -> Table {
    let rows = said.iter().map(|(pod, said)| {
        let placement = text(&said["actorRuntime"]["placement"]);
        let app = &said["appConnectionProperties"];
        let port = app["port"].as_i64().filter(|port| *port > 0);
        let app = port.map(|port| format!("{} {port}", text(&app["protocol"])));
        let schedulers = items(&said["scheduler"]["connected_addresses"]);
        let workers = said["workflows"]["connectedWorkers"].as_i64();
        vec![
            Cell::of(pod),
            Cell::of(text(&said["runtimeVersion"])),
            Cell::of(app.as_deref().unwrap_or("none")),
            Cell::of(placement.trim_start_matches("placement: ")),
            Cell::number(schedulers.count()),
            Cell::number(workers.unwrap_or_default()),
        ]
    });
    Table::new(
        "Sidecars",
        &[
            "Pod",
            "Version",
            "App port",
            "Placement",
            "Schedulers",
            "Workflow workers",
        ],
        "",
        rows,
    )
}
