//! Reports for people: what is wrong first, grouped by reason, short enough for a chat.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io::{self, Write};

use anstyle::{AnsiColor, Style};
use trilby_check_core::{Finding, Report};
use trilby_diagnostics::{Reason, Severity};

use crate::flags::Flags;

/// Objects that are named for each reason; with `--all` there is no such limit.
const OBJECTS: usize = 5;

const BOLD: Style = Style::new().bold();

/// Findings of one severity and reason, each with the name of its cluster.
type Groups<'a> = BTreeMap<(Reverse<Severity>, Reason), Vec<(&'a str, &'a Finding)>>;

pub(super) fn write(out: &mut impl Write, reports: &[Report], wanted: &Flags) -> io::Result<()> {
    if wanted.filename.is_empty() || !wanted.context.is_empty() {
        table(out, reports)?;
    }
    let mut groups = Groups::new();
    for report in reports {
        let findings = report.findings.iter();
        for finding in findings.filter(|it| it.severity >= wanted.shown()) {
            let group = groups.entry((Reverse(finding.severity), finding.reason));
            group.or_default().push((&report.name, finding));
        }
    }
    for ((Reverse(severity), reason), findings) in groups {
        let (name, color) = (severity.name().to_uppercase(), color(severity));
        writeln!(
            out,
            "\n{color}{name}{color:#} {BOLD}{}{BOLD:#}: {}",
            reason.name(),
            reason.meaning()
        )?;
        objects(out, &findings, reports.len() > 1, wanted)?;
    }
    for report in reports {
        rest(out, report, wanted)?;
    }
    if wanted.namespace.is_some() && wanted.filename.is_empty() {
        let left = "the control plane, and apps that a Resiliency names";
        writeln!(out, "\n{BOLD}Not checked{BOLD:#} with -n: {left}")?;
    }
    summary(out, reports, wanted)
}

fn color(severity: Severity) -> Style {
    let color = match severity {
        Severity::Critical => AnsiColor::Red,
        Severity::Warning => AnsiColor::Yellow,
        Severity::Advice => AnsiColor::Cyan,
    };
    BOLD.fg_color(Some(color.into()))
}

fn table(out: &mut impl Write, reports: &[Report]) -> io::Result<()> {
    let names = reports.iter().map(|report| report.name.chars().count());
    let width = names.max().unwrap_or_default().max("CLUSTER".len());
    let head = "KUBERNETES   APPS  TRUST UNTIL  CONTROL PLANE";
    writeln!(out, "{:width$}  {head}", "CLUSTER")?;
    for report in reports {
        let (name, overview) = (&report.name, &report.overview);
        let kubernetes = overview.kubernetes.as_deref().unwrap_or("-");
        let end = overview.roots_expire.map(|it| it.strftime("%Y-%m-%d"));
        let end = end.map_or_else(|| "-".to_owned(), |it| it.to_string());
        let control_plane = overview.control_plane.as_deref().unwrap_or("-");
        let apps = overview.apps;
        writeln!(
            out,
            "{name:width$}  {kubernetes:<10}  {apps:>5}  {end:<11}  {control_plane}"
        )?;
    }
    Ok(())
}

/// A remedy that is the same for all is said once.
fn objects(
    out: &mut impl Write,
    findings: &[(&str, &Finding)],
    has_clusters: bool,
    wanted: &Flags,
) -> io::Result<()> {
    let limit = if wanted.all { usize::MAX } else { OBJECTS };
    let first = &findings[0].1.remedy;
    let is_shared = findings.iter().all(|(_, it)| it.remedy == *first);
    for (cluster, finding) in findings.iter().take(limit) {
        let cluster = if has_clusters {
            format!("{cluster}: ")
        } else {
            String::new()
        };
        let place = finding.place.as_ref();
        let place = place.map_or_else(String::new, |it| format!(" ({}:{})", it.file, it.line));
        writeln!(
            out,
            "  {cluster}{}{place}: {}",
            finding.object, finding.message
        )?;
        if !is_shared {
            writeln!(out, "    -> {}", finding.remedy)?;
        }
    }
    if findings.len() > limit {
        writeln!(out, "  and {} more (--all)", findings.len() - limit)?;
    }
    if is_shared {
        writeln!(out, "  -> {first}")?;
    }
    Ok(())
}

/// What was ignored, if that is wanted, and what could not be looked at.
fn rest(out: &mut impl Write, report: &Report, wanted: &Flags) -> io::Result<()> {
    for ignored in report.ignored.iter().filter(|_| wanted.all) {
        let (finding, because) = (&ignored.finding, &ignored.because);
        writeln!(
            out,
            "\nIgnored: {} of {} ({because})",
            finding.reason.name(),
            finding.object
        )?;
    }
    for gap in &report.not_read {
        let names: Vec<&str> = gap.not_checked.iter().map(|it| it.name()).collect();
        let (source, cause, names) = (&gap.source, &gap.cause, names.join(", "));
        write!(out, "\n{BOLD}Not checked{BOLD:#}: ")?;
        if names.is_empty() {
            writeln!(out, "{source}: {cause}")?;
        } else {
            let name = &report.name;
            writeln!(
                out,
                "{names}; {source} of {name} could not be read: {cause}"
            )?;
        }
    }
    Ok(())
}

fn summary(out: &mut impl Write, reports: &[Report], wanted: &Flags) -> io::Result<()> {
    let count = |severity| reports.iter().map(|it| it.count(severity)).sum::<usize>();
    let [critical, warning, advice] =
        [Severity::Critical, Severity::Warning, Severity::Advice].map(count);
    let ignored: usize = reports.iter().map(|it| it.ignored.len()).sum();
    let is_hidden = !wanted.all && advice + ignored > 0;
    let hint = if is_hidden { " (--all shows them)" } else { "" };
    writeln!(
        out,
        "\n{critical} critical, {warning} warning, {advice} advice, {ignored} ignored{hint}"
    )
}
