//! The Clusters page: this cluster and the clusters that report to this console.

use jiff::{SignedDuration, Timestamp};

use crate::cluster_report::Group;
use crate::content::{Cell, Content, Part, Table, Tone};
use crate::{ClusterReport, View};

/// Age of the latest report at which a cluster is shown as "not reporting". Consoles send a report
/// every minute.
const STALE_AFTER: SignedDuration = SignedDuration::from_mins(3);

const CLUSTERS: &[&str] = &[
    "Cluster",
    "State",
    "Last report",
    "Version",
    "Apps",
    "Critical",
    "Warnings",
    "Root CA expires",
];
const FINDINGS: &[&str] = &["Reason", "Severity", "Cluster", "Objects", "Example"];
const PERMISSION_REQUIRED: &str = "This page requires permission to list pods in all namespaces.";
const NO_OTHER_CLUSTERS: &str = "No other clusters report to this console. To add clusters, set the reports.* values of the \
     dapr-dashboard Helm chart.";

pub(crate) fn clusters(view: View<'_>) -> Content {
    let all = view.clusters();
    if all.is_empty() {
        return Content::new(
            "Clusters",
            vec![Part::Note(Tone::Muted, PERMISSION_REQUIRED.to_owned())],
        );
    }
    let rows = all
        .iter()
        .map(|(name, last)| row(name, last.as_ref(), view.now()));
    let reported = all
        .iter()
        .filter_map(|(name, last)| Some((name, &last.as_ref()?.1)));
    let mut found: Vec<_> = reported
        .flat_map(|(name, report)| findings(name, report))
        .collect();
    found.sort_by_cached_key(|row| (row[1].tone, row[0].text.clone()));
    let mut parts = vec![
        Part::Table(Table::new("Clusters", CLUSTERS, "", rows)),
        Part::Table(Table::new(
            "Findings",
            FINDINGS,
            "No findings reported.",
            found,
        )),
    ];
    parts.extend((all.len() == 1).then(|| Part::Note(Tone::Muted, NO_OTHER_CLUSTERS.to_owned())));
    Content::new("Clusters", parts)
}

fn row(name: &str, last: Option<&(Timestamp, ClusterReport)>, now: Timestamp) -> Vec<Cell> {
    let Some((received_at, report)) = last else {
        let mut row = vec![
            Cell::of(name),
            Cell::of("No report yet").tone(Tone::Warning),
        ];
        row.resize(CLUSTERS.len(), Cell::default());
        return row;
    };
    let count = |groups: &[Group]| {
        groups
            .iter()
            .map(|group| i64::from(group.objects))
            .sum::<i64>()
    };
    vec![
        Cell::of(name),
        state(report, now.duration_since(*received_at)),
        Cell::time(Some(*received_at), now),
        Cell::of(report.control_plane.as_deref().unwrap_or_default()),
        Cell::number(report.apps),
        Cell::number(count(&report.critical)),
        Cell::number(count(&report.warnings)),
        Cell::time(report.roots_expire, now),
    ]
}

fn state(report: &ClusterReport, age: SignedDuration) -> Cell {
    let (text, tone) = match () {
        () if age > STALE_AFTER => ("Not reporting", Tone::Critical),
        () if !report.critical.is_empty() => ("Critical", Tone::Critical),
        () if !report.not_read.is_empty() => ("Partially checked", Tone::Warning),
        () if !report.warnings.is_empty() => ("Warning", Tone::Warning),
        () => ("OK", Tone::Good),
    };
    Cell::of(text).tone(tone)
}

fn findings(cluster: &str, report: &ClusterReport) -> Vec<Vec<Cell>> {
    let row = |group: &Group, severity: &str, tone| {
        vec![
            Cell::of(&group.reason),
            Cell::of(severity).tone(tone),
            Cell::of(cluster),
            Cell::number(group.objects),
            Cell::of(&group.example),
        ]
    };
    let critical = report
        .critical
        .iter()
        .map(|group| row(group, "Critical", Tone::Critical));
    let warnings = report
        .warnings
        .iter()
        .map(|group| row(group, "Warning", Tone::Warning));
    critical.chain(warnings).collect()
}
