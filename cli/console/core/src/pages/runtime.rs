//! The Runtime tab of an app: the state that its sidecars report in their metadata.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use trilby_model::Kind;

use crate::app::Name;
use crate::content::{Cell, Part, Table, Tone};
use crate::{PodResponse, View};

/// The resource kinds that appear in a sidecar's metadata response. Each kind is paired with the
/// name of its field in the response (Dapr: `pkg/api/http/metadata.go`).
const LISTS: [(Kind, &str); 5] = [
    (Kind::Component, "components"),
    (Kind::HttpEndpoint, "httpEndpoints"),
    (Kind::McpServer, "mcpServers"),
    (Kind::Resiliency, "resiliencies"),
    (Kind::WorkflowAccessPolicy, "workflowAccessPolicies"),
];

/// The name of a pod and the metadata response of its sidecar.
type SidecarMetadata<'a> = (&'a str, Value);

pub(crate) fn runtime(view: View<'_>, app: Name<'_>, responses: &[PodResponse]) -> Vec<Part> {
    let read = |response: &PodResponse| serde_json::from_str(response.text.as_ref().ok()?).ok();
    let sidecars = responses
        .iter()
        .filter_map(|response| Some((&*response.request.pod, read(response)?)));
    let sidecars: Vec<SidecarMetadata<'_>> = sidecars.collect();
    let mut parts = pod_errors(view, responses);
    if !sidecars.is_empty() {
        let tables = [
            loaded(view, app, &sidecars),
            subscriptions(&sidecars),
            actors(&sidecars),
            connections(&sidecars),
        ];
        parts.extend(tables.map(Part::Table));
    }
    parts
}

/// Returns one warning for each distinct error that occurred while querying pods. If there were no
/// pods to query, returns a note instead.
pub(super) fn pod_errors(view: View<'_>, responses: &[PodResponse]) -> Vec<Part> {
    if responses.is_empty() {
        let text = "No pods to query.".to_owned();
        return vec![Part::Note(Tone::Muted, text)];
    }
    let mut causes = BTreeMap::<&str, BTreeSet<&str>>::new();
    for response in responses {
        if let Err(cause) = &response.text {
            let pods = causes.entry(view.cause(cause)).or_default();
            pods.insert(&response.request.pod);
        }
    }
    let notes = causes.into_iter().map(|(cause, pods)| {
        let first = pods.first().copied().unwrap_or_default();
        let others = match pods.len() {
            1 => String::new(),
            count => format!(" and {} more", count - 1),
        };
        let text = format!("Failed to query pod {first}{others}: {cause}");
        Part::Note(Tone::Warning, text)
    });
    notes.collect()
}

pub(super) fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Builds a table that compares the expected resources with those that the sidecars have loaded.
/// The comparison is needed because daprd does not list resources that failed to initialize.
fn loaded(view: View<'_>, (namespace, id): Name<'_>, sidecars: &[SidecarMetadata<'_>]) -> Table {
    let mut pods = BTreeMap::<(Kind, String), usize>::new();
    let expected = view.resources().map(|(_, resource)| resource);
    let expected =
        expected.filter(|resource| resource.namespace() == namespace && resource.is_visible_to(id));
    let expected: BTreeSet<_> = expected
        .map(|resource| (resource.kind(), resource.name().to_owned()))
        .collect();
    let listed = expected
        .iter()
        .filter(|(kind, _)| LISTS.iter().any(|(listed, _)| listed == kind));
    pods.extend(listed.map(|key| (key.clone(), 0)));
    for (kind, list) in LISTS {
        for item in sidecars
            .iter()
            .flat_map(|(_, metadata)| items(&metadata[list]))
        {
            *pods
                .entry((kind, text(&item["name"]).to_owned()))
                .or_default() += 1;
        }
    }
    let rows = pods.into_iter().map(|((kind, name), count)| {
        let tone = if count < sidecars.len() {
            Tone::Critical
        } else {
            Tone::Good
        };
        let is_known = expected.contains(&(kind, name.clone()));
        let remark = match (kind, &*name) {
            _ if is_known => "",
            (Kind::Component, "kubernetes") => "built-in secret store",
            _ if view.allows(crate::Permission::Resources(kind), namespace) => {
                "no matching resource in this namespace"
            }
            _ => "",
        };
        let plural = kind.resource_type().plural;
        let link = is_known.then(|| format!("resources/{plural}/{namespace}/{name}"));
        vec![
            Cell::of(name).link(link),
            Cell::of(kind.name()),
            Cell::of(format!("{count} of {} pods", sidecars.len())).tone(tone),
            Cell::of(remark),
        ]
    });
    Table::new(
        "Loaded resources",
        &["Name", "Kind", "Loaded by", "Note"],
        "No resources are loaded or in scope for this app.",
        rows,
    )
}

/// Builds the table of the subscriptions of all pods, without duplicates.
fn subscriptions(sidecars: &[SidecarMetadata<'_>]) -> Table {
    let all = sidecars
        .iter()
        .flat_map(|(_, metadata)| items(&metadata["subscriptions"]));
    let rows: BTreeSet<[String; 5]> = all
        .map(|subscription| {
            let rules = items(&subscription["rules"]).map(|rule| match text(&rule["match"]) {
                "" => text(&rule["path"]).to_owned(),
                condition => format!("{} if {condition}", text(&rule["path"])),
            });
            let rules = rules.collect::<Vec<_>>().join(", ");
            let field = |name: &str| text(&subscription[name]).to_owned();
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
        "No subscriptions found.",
        rows.into_iter().map(|row| row.map(Cell::of).into()),
    )
}

fn actors(sidecars: &[SidecarMetadata<'_>]) -> Table {
    let mut types = BTreeMap::<&str, (i64, usize)>::new();
    for item in sidecars
        .iter()
        .flat_map(|(_, metadata)| items(&metadata["actorRuntime"]["activeActors"]))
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
        "No actor types registered.",
        rows,
    )
}

/// Builds the table of each sidecar's connections to the app, placement and the schedulers.
fn connections(sidecars: &[SidecarMetadata<'_>]) -> Table {
    let rows = sidecars.iter().map(|(pod, metadata)| {
        let placement = text(&metadata["actorRuntime"]["placement"]);
        let app = &metadata["appConnectionProperties"];
        let port = app["port"].as_i64().filter(|port| *port > 0);
        let app = port.map(|port| format!("{} {port}", text(&app["protocol"])));
        let schedulers = items(&metadata["scheduler"]["connected_addresses"]);
        let workers = metadata["workflows"]["connectedWorkers"].as_i64();
        vec![
            Cell::of(pod),
            Cell::of(text(&metadata["runtimeVersion"])),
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
