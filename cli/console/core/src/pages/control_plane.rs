//! The Control plane page: the health, pods and flags of the control plane services.

use trilby_check_core::Service;

use super::app::pods;
use super::common::{findings_part, urgent};
use crate::content::{Cell, Content, Part, Table, Tone};
use crate::{View, mask};

pub(crate) fn control_plane(view: View<'_>) -> Content {
    let visible_services: Vec<Service<'_>> = view.services().collect();
    let all: Vec<_> = visible_services
        .iter()
        .flat_map(|service| view.pods_of(*service))
        .collect();
    let is_control_plane = |key| {
        visible_services.iter().any(|service| service.key == key)
            || all.iter().any(|(pod_key, _)| *pod_key == key)
    };
    let findings = urgent(view).filter(|finding| is_control_plane(&finding.object));
    let mut parts: Vec<Part> = findings_part(view, findings).into_iter().collect();
    parts.push(Part::Table(services(view)));
    if !visible_services.is_empty() {
        parts.extend([pods(view, &all), flags(&visible_services)].map(Part::Table));
    }
    Content::new("Control plane", parts)
}

/// Builds the table of control plane services. The state of each service depends on its number of
/// ready pods.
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
        "No control plane found, or you do not have permission to view it.",
        rows,
    )
}

/// Builds the table of each service's command-line flags, with secrets redacted.
fn flags(services: &[Service<'_>]) -> Table {
    let rows = services.iter().map(|service| {
        let args = service.container()["args"].as_array().into_iter().flatten();
        let args = mask::arguments(args.filter_map(serde_json::Value::as_str));
        vec![Cell::of(service.name), Cell::code(args)]
    });
    Table::new("Flags", &["Service", "Flags"], "", rows)
}
