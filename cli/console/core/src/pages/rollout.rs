//! The Sidecar rollout page.

use trilby_crds::sidecar_rollout::{Phase, SidecarRolloutStatus, WorkloadRef};

use crate::content::{Cell, Content, Part, Table, Tone};
use crate::{Permission, View};

pub(crate) fn rollout(view: View<'_>) -> Content {
    let mut parts: Vec<Part> = view
        .rollouts()
        .flat_map(|status| parts(view, &status))
        .collect();
    if parts.is_empty() {
        let text = "No sidecar rollout found. To move workloads to a new sidecar image automatically, \
             set the Helm value global.sidecarRollouts.enabled.";
        parts.push(Part::Note(Tone::Muted, text.to_owned()));
    }
    Content {
        title: "Sidecar rollout".to_owned(),
        parts,
        ..Content::default()
    }
}

fn parts(view: View<'_>, status: &SidecarRolloutStatus) -> [Part; 3] {
    let is_visible = |workload: &WorkloadRef| view.allows(Permission::Pods, &workload.namespace);
    let name = |workload: &WorkloadRef| {
        [
            Cell::of(format!("{}/{}", workload.kind, workload.name)),
            Cell::of(&workload.namespace),
        ]
    };
    let restarts = status
        .restarts
        .iter()
        .filter(|restart| is_visible(&restart.workload));
    let restarts = restarts.map(|restart| {
        let details = [
            Cell::of(restart.step),
            Cell::time(Some(restart.since.0), view.now()),
        ];
        [name(&restart.workload), details].concat()
    });
    let notes = status
        .failure
        .iter()
        .chain(&status.held)
        .filter(|note| is_visible(&note.workload));
    let notes = notes.map(|note| {
        [
            name(&note.workload),
            [Cell::of(&note.reason), Cell::of(&note.message)],
        ]
        .concat()
    });
    [
        summary(view, status),
        Part::Table(Table::new(
            "Restarts in progress",
            &["Workload", "Namespace", "Step", "Since"],
            "No workload is restarting.",
            restarts,
        )),
        Part::Table(Table::new(
            "Not restarted",
            &["Workload", "Namespace", "Reason", "Details"],
            "No workload is held back.",
            notes,
        )),
    ]
}

fn summary(view: View<'_>, status: &SidecarRolloutStatus) -> Part {
    let tone = match status.phase {
        _ if status.workloads.expiring > 0 => Tone::Critical,
        Phase::Complete => Tone::Good,
        Phase::Progressing => Tone::Plain,
        Phase::Waiting | Phase::Paused | Phase::Aborted => Tone::Warning,
        Phase::Halted => Tone::Critical,
    };
    let mut rows = vec![
        ("Phase", Cell::of(status.phase).tone(tone)),
        ("Image", Cell::of(&status.image)),
        ("Default image", Cell::of(&status.default_image)),
    ];
    // The message and the counts describe all namespaces.
    if view.is_cluster_wide() {
        let counts = status.workloads;
        let workloads = format!(
            "{} updated, {} remaining, {} skipped",
            counts.updated, counts.remaining, counts.skipped
        );
        rows.extend([
            ("Workloads", Cell::of(workloads)),
            ("Status", Cell::of(&status.message)),
        ]);
    }
    Part::Summary(rows)
}
