//! Is anything wrong?

use trilby_check_core::Finding;
use trilby_diagnostics::Reason;
use trilby_model::Release;

use super::control_plane::services;
use super::{counted, found, gaps, urgent};
use crate::View;
use crate::content::{Cell, Content, Part, Tone};

pub(crate) fn overview(view: View<'_>) -> Content {
    let urgent: Vec<_> = urgent(view).collect();
    let mut parts = state(view, &urgent);
    parts.push(numbers(view));
    parts.extend(gaps(view));
    parts.extend(found(view, urgent));
    parts.push(Part::Table(services(view)));
    Content::new("Overview", parts)
}

fn state(view: View<'_>, urgent: &[&Finding]) -> Vec<Part> {
    let found = urgent
        .first()
        .map(|worst| Part::Note(Tone::of(worst.severity), counted(urgent)));
    let notes: Vec<_> = found.into_iter().chain(not_ready(view)).collect();
    if !notes.is_empty() {
        notes
    } else if view.is_complete() {
        vec![Part::Note(Tone::Good, "Nothing is wrong.".to_owned())]
    } else {
        let text = "No findings in the part that is shown.";
        vec![Part::Note(Tone::Muted, text.to_owned())]
    }
}

/// Apps that serve no calls, and of which no finding says so: checks give pods time to start.
fn not_ready(view: View<'_>) -> Option<Part> {
    let mut down = view.namespaces().flat_map(|(namespace, apps)| {
        let down = apps
            .iter()
            .filter(|it| it.ready_pods == 0 && it.state.1 == Tone::Warning);
        down.map(move |it| (namespace, &it.id))
    });
    let (namespace, id) = down.next()?;
    let text = match down.count() {
        0 => format!("App {namespace}/{id} has no ready pod."),
        more => format!("App {namespace}/{id} and {more} more have no ready pod."),
    };
    Some(Part::Note(Tone::Warning, text))
}

/// A cluster in a line.
fn numbers(view: View<'_>) -> Part {
    let failing = view.apps().filter(|it| it.state.1 == Tone::Critical);
    let behind = view
        .findings()
        .filter(|it| it.reason == Reason::SidecarOutdated);
    let trust = view.roots().filter_map(|(_, roots)| roots.end()).max();
    let [kubernetes, control_plane] = view.versions().map(|it| Cell::of(it.unwrap_or("unknown")));
    let sidecars = view.apps().flat_map(|it| &it.releases).max();
    let link = |path: &str| Some(path.to_owned());
    Part::Summary(vec![
        ("Apps", Cell::number(view.apps().count()).link(link("apps"))),
        (
            "Failing apps",
            Cell::number(failing.count()).link(link("apps?state=Critical")),
        ),
        (
            "Newest sidecar",
            Cell::of(sidecars.map_or_else(|| "none".to_owned(), Release::to_string)),
        ),
        (
            "Workloads behind",
            Cell::number(behind.count()).link(link("upgrade")),
        ),
        (
            "Roots expire",
            Cell::time(trust, view.now()).link(link("trust")),
        ),
        ("Control plane", control_plane.link(link("control-plane"))),
        ("Kubernetes", kubernetes),
    ])
}
