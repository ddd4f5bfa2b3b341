//! And the other clusters?

use jiff::{SignedDuration, Timestamp};

use crate::cluster_report::Group;
use crate::content::{Cell, Content, Part, Table, Tone};
use crate::{ClusterReport, View};

/// Consoles report every minute.
const STALE_AFTER: SignedDuration = SignedDuration::from_mins(3);

const CLUSTERS: &[&str] = &[
    "Cluster",
    "State",
    "Last report",
    "Version",
    "Apps",
    "Critical",
    "Warnings",
    "Roots expire",
];
const FINDINGS: &[&str] = &["Reason", "Severity", "Cluster", "Objects", "First object"];
const NO_RIGHT: &str = "This page requires permission to list pods in all namespaces.";
const ALONE: &str = "No other cluster reports to this console. The values under reports of the chart dapr-dashboard set that up.";

pub(crate) fn clusters(view: View<'_>) -> Content {
    let all = view.clusters();
    if all.is_empty() {
        return Content::new(
            "Clusters",
            vec![Part::Note(Tone::Muted, NO_RIGHT.to_owned())],
        );
    }
    let rows = all
        .iter()
        .map(|(name, last)| row(name, last.as_ref(), view.now()));
    let reported = all
        .iter()
        .filter_map(|(name, last)| Some((name, &last.as_ref()?.1)));
    let mut found: Vec<_> = reported.flat_map(|(name, it)| findings(name, it)).collect();
    found.sort_by_cached_key(|row| (row[1].tone, row[0].text.clone()));
    let mut parts = vec![
        Part::Table(Table::new("Clusters", CLUSTERS, "", rows)),
        Part::Table(Table::new(
            "Findings",
            FINDINGS,
            "None was reported.",
            found,
        )),
    ];
    parts.extend((all.len() == 1).then(|| Part::Note(Tone::Muted, ALONE.to_owned())));
    Content::new("Clusters", parts)
}

fn row(name: &str, last: Option<&(Timestamp, ClusterReport)>, now: Timestamp) -> Vec<Cell> {
    let Some((at, report)) = last else {
        let mut row = vec![
            Cell::of(name),
            Cell::of("No report yet").tone(Tone::Warning),
        ];
        row.resize(CLUSTERS.len(), Cell::default());
        return row;
    };
    let count = |groups: &[Group]| groups.iter().map(|it| i64::from(it.objects)).sum::<i64>();
    vec![
        Cell::of(name),
        state(report, now.duration_since(*at)),
        Cell::time(Some(*at), now),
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
        () if !report.not_read.is_empty() => ("Partly checked", Tone::Warning),
        () if !report.warnings.is_empty() => ("Warning", Tone::Warning),
        () => ("OK", Tone::Good),
    };
    Cell::of(text).tone(tone)
}

fn findings(cluster: &str, report: &ClusterReport) -> Vec<Vec<Cell>> {
    let row = |it: &Group, severity: &str, tone| {
        vec![
            Cell::of(&it.reason),
            Cell::of(severity).tone(tone),
            Cell::of(cluster),
            Cell::number(it.objects),
            Cell::of(&it.example),
        ]
    };
    let critical = report
        .critical
        .iter()
        .map(|it| row(it, "Critical", Tone::Critical));
    let warnings = report
        .warnings
        .iter()
        .map(|it| row(it, "Warning", Tone::Warning));
    critical.chain(warnings).collect()
}
