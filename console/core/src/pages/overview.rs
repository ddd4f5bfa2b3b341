//! Is anything wrong?

use injector_core::Release;
use reason::Reason;

use super::control_plane::services;
use super::{counted, found, gaps, urgent};
use crate::content::{Cell, Content, Part, Tone};
use crate::{View, app};

pub(crate) fn overview(view: View<'_>) -> Content {
    let urgent: Vec<_> = urgent(view).collect();
    let (worst, state) = match urgent.first() {
        Some(worst) => (Tone::of(worst.severity), counted(&urgent)),
        None if view.is_complete() => (Tone::Good, "Nothing is wrong.".to_owned()),
        None => (
            Tone::Muted,
            "No findings in the part that is shown.".to_owned(),
        ),
    };
    let mut parts = vec![Part::Note(worst, state)];
    parts.push(numbers(view));
    parts.extend(gaps(view));
    parts.extend(found(view, urgent));
    parts.push(Part::Table(services(view)));
    Content::new("Overview", parts)
}

/// A cluster in a line.
fn numbers(view: View<'_>) -> Part {
    let apps = app::all(view);
    let failing = apps.values().filter(|it| it.state().1 == Tone::Critical);
    let behind = view
        .findings()
        .filter(|it| it.reason == Reason::SidecarBehind);
    let trust = view.roots().filter_map(|(_, roots)| roots.end()).max();
    let [kubernetes, control_plane] = view.versions().map(|it| Cell::of(it.unwrap_or("unknown")));
    let sidecars = apps.values().flat_map(app::App::releases).max();
    let link = |path: &str| Some(path.to_owned());
    Part::Summary(vec![
        ("Apps", Cell::number(apps.len()).link(link("apps"))),
        (
            "Failing apps",
            Cell::number(failing.count()).link(link("apps?state=Critical")),
        ),
        (
            "Newest sidecar",
            Cell::of(
                sidecars
                    .as_ref()
                    .map_or_else(|| "none".to_owned(), Release::to_string),
            ),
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
