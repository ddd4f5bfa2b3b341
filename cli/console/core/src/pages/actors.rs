//! The Actors page: actor types, the apps that host them, and placement statistics.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use trilby_diagnostics::prometheus::series;

use super::runtime::{items, pod_errors, text};
use crate::content::{Cell, Content, Part, Table, Tone};
use crate::format::{MAX_NAME, truncate};
use crate::{PodEndpoint, PodRequest, PodResponse, Query, View, app};

/// Maximum number of apps to query. To see the remaining apps, the user must filter by namespace.
const MAX_APPS: usize = 100;
/// Maximum number of actor types shown per app. The app's Runtime tab lists all of them.
const MAX_TYPES: usize = 50;
const PLACEMENT: &str = "dapr-placement-server";
const NAMESPACE: &str = "namespace";

/// Returns requests for the placement metrics and for the metadata of one sidecar per app. One
/// sidecar is enough, because all pods of an app host the same actor types.
pub(crate) fn requests(view: View<'_>, query: &Query) -> Vec<PodRequest> {
    let placement = view.metrics(view.services().filter(|service| service.name == PLACEMENT));
    let apps = pods_to_query(view, query).take(MAX_APPS);
    let apps = apps.map(|(key, pod)| PodRequest::metadata(key, pod));
    placement.chain(apps).collect()
}

/// Picks one pod from each app in the selected namespace. The pod must have a sidecar, and pods
/// with a ready sidecar are preferred.
fn pods_to_query<'a>(
    view: View<'a>,
    query: &Query,
) -> impl Iterator<
    Item = (
        &'a trilby_check_core::ObjectKey,
        &'a trilby_check_core::PodFacts,
    ),
> {
    let namespace = query.get(NAMESPACE).to_owned();
    let apps = view.all_app_details().into_iter();
    let apps = apps
        .filter(move |((app_namespace, _), _)| namespace.is_empty() || *app_namespace == namespace);
    apps.filter_map(|(_, app)| {
        let pods = app.daprd_pods();
        let pods = pods.filter_map(|entry| Some((entry, entry.1.sidecar()?.is_ready)));
        pods.max_by_key(|(_, is_ready)| *is_ready)
            .map(|(entry, _)| entry)
    })
}

pub(crate) fn actors(view: View<'_>, query: &Query, responses: &[PodResponse]) -> Content {
    let mut parts = Vec::new();
    let apps = pods_to_query(view, query).count();
    if apps > MAX_APPS {
        let text =
            format!("Showing {MAX_APPS} of {apps} apps. Filter by namespace to see the others.");
        parts.push(Part::Note(Tone::Muted, text));
    }
    parts.extend(pod_errors(view, responses));
    parts.push(Part::Table(types(responses)));
    if view.is_cluster_wide() {
        parts.push(Part::Table(placement(responses, query.get(NAMESPACE))));
    }
    let mut content = Content::new("Actors", parts);
    content.filter = vec![super::traffic::namespace_field(view)];
    content
}

fn texts(
    responses: &[PodResponse],
    from_placement: bool,
) -> impl Iterator<Item = (&PodRequest, &str)> {
    let is_selected = move |response: &&PodResponse| {
        (response.request.endpoint != PodEndpoint::Metadata) == from_placement
    };
    let responses = responses.iter().filter(is_selected);
    responses.filter_map(|response| Some((&response.request, response.text.as_deref().ok()?)))
}

fn types(responses: &[PodResponse]) -> Table {
    let mut hosts = BTreeSet::new();
    for (request, body) in texts(responses, false) {
        let metadata: Value = serde_json::from_str(body).unwrap_or_default();
        let types = items(&metadata["actorRuntime"]["activeActors"]).take(MAX_TYPES);
        hosts.extend(types.map(|actor| {
            let parts = [
                text(&actor["type"]),
                &request.namespace,
                text(&metadata["id"]),
            ];
            parts.map(|part| truncate(part, MAX_NAME).into_owned())
        }));
    }
    let rows = hosts.into_iter().map(|[name, namespace, id]| {
        let runtime = format!("{}/runtime", app::path(&namespace, &id));
        vec![
            Cell::of(name),
            Cell::of(id).link(runtime),
            Cell::of(namespace),
        ]
    });
    Table::new(
        "Actor types",
        &["Type", "App", "Namespace"],
        "No actor types found in the queried apps.",
        rows,
    )
}

/// Builds the table of placement metrics per namespace. Only the leader reports these metrics.
/// `selected` is the only namespace to list, unless it is empty.
fn placement(responses: &[PodResponse], selected: &str) -> Table {
    let names = ["runtimes_total", "actor_runtimes_total", "table_size_bytes"];
    let names = names.map(|name| format!("dapr_placement_{name}"));
    let mut namespaces = BTreeMap::<&str, [i64; 3]>::new();
    for (index, name) in names.iter().enumerate() {
        for (labels, value) in texts(responses, true).flat_map(|(_, body)| series(body, name)) {
            if let Some(namespace) = labels.get("host_namespace") {
                namespaces.entry(namespace).or_default()[index] += value;
            }
        }
    }
    // The metrics of a namespace remain after its last sidecar has disconnected.
    namespaces.retain(|namespace, [sidecars, ..]| {
        *sidecars > 0 && (selected.is_empty() || *namespace == selected)
    });
    let rows = namespaces.into_iter().map(|(namespace, counts)| {
        let counts = counts.map(Cell::number);
        [Cell::of(namespace)].into_iter().chain(counts).collect()
    });
    Table::new(
        "Placement",
        &["Namespace", "Sidecars", "Actor hosts", "Table size (bytes)"],
        "No sidecars are connected to the placement service, or the service did not respond.",
        rows,
    )
}
