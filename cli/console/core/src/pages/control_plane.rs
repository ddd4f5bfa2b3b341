//! Is Dapr itself well?

use trilby_check_core::Service;

use super::app::pods;
use super::{found, urgent};
use crate::content::{Cell, Content, Part, Table, Tone};
use crate::{View, mask};

pub(crate) fn control_plane(view: View<'_>) -> Content {
    let services_: Vec<Service<'_>> = view.services().collect();
    let all: Vec<_> = services_.iter().flat_map(|it| view.pods_of(*it)).collect();
    let is_own = |key| services_.iter().any(|it| it.key == key) || all.iter().any(|it| it.0 == key);
    let findings = urgent(view).filter(|it| is_own(&it.object));
    let mut parts: Vec<Part> = found(view, findings).into_iter().collect();
    parts.push(Part::Table(services(view)));
    if !services_.is_empty() {
        parts.extend([pods(view, &all), flags(&services_)].map(Part::Table));
    }
    Content::new("Control plane", parts)
}

/// The services, and whether enough of their pods are ready.
pub(super) fn services(view: View<'_>) -> Table {
    let rows = view.services().map(|service| {
        let ready = service.ready_replicas();
        let (state, tone) = match () {
            () if ready >= service.replicas() => ("Ready", Tone::Good),
            () if service.works_with(ready) => ("Degraded", Tone::Warning),
            () => ("Down", Tone::Critical),
        };
        vec![
            Cell::of(service.name),
            Cell::of(&service.key.namespace),
            Cell::of(state).tone(tone),
            Cell::of(format!("{ready}/{}", service.replicas())),
            Cell::of(service.tag()),
        ]
    });
    Table::new(
        "Services",
        &["Service", "Namespace", "State", "Ready pods", "Version"],
        "There is no control plane that you may see.",
        rows,
    )
}

/// What the services were started with.
fn flags(services: &[Service<'_>]) -> Table {
    let rows = services.iter().map(|service| {
        let args = service.container()["args"].as_array().into_iter().flatten();
        let args = mask::arguments(args.filter_map(serde_json::Value::as_str));
        vec![Cell::of(service.name), Cell::code(args)]
    });
    Table::new("Flags", &["Service", "Flags"], "", rows)
}
