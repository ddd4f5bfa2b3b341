//! Where do actors live?

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use trilby_diagnostics::prometheus::series;

use super::runtime::{MAX_NAME, items, pod_errors, text, truncate};
use crate::content::{Cell, Choice, Content, Part, Table, Tone};
use crate::{PodEndpoint, PodRequest, PodResponse, Query, View, app};

/// Apps that are asked; of more, a namespace has to be chosen.
const APPS: usize = 100;
/// Actor types of an app that are shown; its own page has all.
const TYPES: usize = 50;
const PLACEMENT: &str = "dapr-placement-server";
const NAMESPACE: &str = "namespace";

/// What placement counts, and which types one pod of each app hosts: all of an app host the same.
pub(crate) fn requests(view: View<'_>, query: &Query) -> Vec<PodRequest> {
    let placement = view.metrics(view.services().filter(|it| it.name == PLACEMENT));
    let apps = asked(view, query).take(APPS);
    let apps = apps.map(|(key, pod)| PodRequest::metadata(key, pod));
    placement.chain(apps).collect()
}

/// A pod of each app with a sidecar, one that is ready if there is one.
fn asked<'a>(
    view: View<'a>,
    query: &Query,
) -> impl Iterator<Item = (&'a trilby_check_core::ObjectKey, &'a trilby_check_core::Pod)> {
    let namespace = query.get(NAMESPACE).to_owned();
    let apps = app::all(view).into_iter();
    let apps = apps.filter(move |((near, _), _)| namespace.is_empty() || *near == namespace);
    apps.filter_map(|(_, app)| {
        let pods = app.pods.into_iter();
        let pods = pods.filter_map(|it| Some((it, it.1.sidecar()?.is_ready)));
        pods.max_by_key(|(_, is_ready)| *is_ready).map(|it| it.0)
    })
}

pub(crate) fn actors(view: View<'_>, query: &Query, answers: &[PodResponse]) -> Content {
    let mut parts = Vec::new();
    let apps = asked(view, query).count();
    if apps > APPS {
        let text = format!("{APPS} of {apps} apps were asked. Choose a namespace to see others.");
        parts.push(Part::Note(Tone::Muted, text));
    }
    parts.extend(pod_errors(view, answers));
    parts.push(Part::Table(types(answers)));
    if view.is_cluster_wide() {
        parts.push(Part::Table(placement(answers)));
    }
    let mut content = Content::new("Actors", parts);
    content.filter = vec![Choice {
        name: NAMESPACE.to_owned(),
        label: "Namespace".to_owned(),
        options: Some(view.namespaces().map(|it| it.0.to_owned()).collect()),
    }];
    content
}

fn texts(
    answers: &[PodResponse],
    is_of_placement: bool,
) -> impl Iterator<Item = (&PodRequest, &str)> {
    let of =
        move |it: &&PodResponse| (it.request.endpoint != PodEndpoint::Metadata) == is_of_placement;
    let answers = answers.iter().filter(of);
    answers.filter_map(|it| Some((&it.request, it.text.as_deref().ok()?)))
}

fn types(answers: &[PodResponse]) -> Table {
    let mut hosts = BTreeSet::new();
    for (request, answer) in texts(answers, false) {
        let said: Value = serde_json::from_str(answer).unwrap_or_default();
        let types = items(&said["actorRuntime"]["activeActors"]).take(TYPES);
        hosts.extend(types.map(|it| {
            let parts = [text(&it["type"]), &request.namespace, text(&said["id"])];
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
        "Types",
        &["Type", "App", "Namespace"],
        "No app that was asked hosts actors.",
        rows,
    )
}

/// What its leader counts; the others count nothing.
fn placement(answers: &[PodResponse]) -> Table {
    let names = ["runtimes_total", "actor_runtimes_total", "table_size_bytes"];
    let names = names.map(|it| format!("dapr_placement_{it}"));
    let mut namespaces = BTreeMap::<&str, [i64; 3]>::new();
    for (at, name) in names.iter().enumerate() {
        for (labels, value) in texts(answers, true).flat_map(|it| series(it.1, name)) {
            if let Some(namespace) = labels.get("host_namespace") {
                namespaces.entry(namespace).or_default()[at] += value;
            }
        }
    }
    let rows = namespaces.into_iter().map(|(namespace, counts)| {
        let counts = counts.map(Cell::number);
        [Cell::of(namespace)].into_iter().chain(counts).collect()
    });
    Table::new(
        "Placement",
        &["Namespace", "Sidecars", "With actors", "Table in bytes"],
        "Placement counts no sidecar, or did not answer.",
        rows,
    )
}
