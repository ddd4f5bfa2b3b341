//! Human-readable output. Findings are grouped by reason, with the most severe first. The output is
//! short enough to paste into a chat.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io::{self, Write};

use anstyle::{AnsiColor, Style};
use trilby_check_core::{Finding, Report};
use trilby_diagnostics::{Reason, Severity};

use crate::flags::Flags;

/// Maximum number of objects listed per reason, unless `--all` is set.
const MAX_OBJECTS_PER_REASON: usize = 5;

const BOLD: Style = Style::new().bold();

/// Findings grouped by severity and reason, each with the name of its cluster.
type Groups<'a> = BTreeMap<(Reverse<Severity>, Reason), Vec<(&'a str, &'a Finding)>>;

pub(super) fn write(out: &mut impl Write, reports: &[Report], flags: &Flags) -> io::Result<()> {
    if flags.filename.is_empty() || !flags.context.is_empty() {
        table(out, reports)?;
    }
    let mut groups = Groups::new();
    for report in reports {
        let findings = report.findings.iter();
        for finding in findings.filter(|finding| finding.severity >= flags.shown()) {
            let group = groups.entry((Reverse(finding.severity), finding.reason));
            group.or_default().push((&report.name, finding));
        }
    }
    for ((Reverse(severity), reason), findings) in groups {
        let name = severity.name().to_uppercase();
        let color = color(severity);
        writeln!(
            out,
            "\n{color}{name}{color:#} {BOLD}{}{BOLD:#}: {}",
            reason.name(),
            reason.meaning()
        )?;
        objects(out, &findings, reports.len() > 1, flags)?;
        writeln!(out, "  See {}", reason.documentation_url())?;
    }
    for report in reports {
        ignored_and_unread(out, report, flags)?;
    }
    if flags.namespace.is_some() && flags.filename.is_empty() {
        let skipped = "the control plane, and whether the apps targeted by a Resiliency exist";
        writeln!(out, "\n{BOLD}Not checked{BOLD:#} with -n: {skipped}")?;
    }
    super::moves::write(out, reports, flags.all)?;
    summary(out, reports, flags)
}

fn color(severity: Severity) -> Style {
    let color = match severity {
        Severity::Critical => AnsiColor::Red,
        Severity::Warning => AnsiColor::Yellow,
        Severity::Advice | Severity::Info => AnsiColor::Cyan,
    };
    BOLD.fg_color(Some(color.into()))
}

fn table(out: &mut impl Write, reports: &[Report]) -> io::Result<()> {
    let names = reports.iter().map(|report| report.name.chars().count());
    let width = names.max().unwrap_or_default().max("CLUSTER".len());
    let head = "KUBERNETES   APPS  TRUST UNTIL  CONTROL PLANE";
    writeln!(out, "{:width$}  {head}", "CLUSTER")?;
    for report in reports {
        let name = &report.name;
        let overview = &report.overview;
        let kubernetes = overview.kubernetes.as_deref().unwrap_or("-");
        let expiry_date = overview
            .roots_expire
            .map(|expiry| expiry.strftime("%Y-%m-%d"));
        let expiry_date = expiry_date.map_or_else(|| "-".to_owned(), |expiry| expiry.to_string());
        let control_plane = overview.control_plane.as_deref().unwrap_or("-");
        let apps = overview.apps;
        writeln!(
            out,
            "{name:width$}  {kubernetes:<10}  {apps:>5}  {expiry_date:<11}  {control_plane}"
        )?;
    }
    Ok(())
}

/// Lists the findings of one group. If all findings have the same remedy, the remedy is printed
/// only once.
fn objects(
    out: &mut impl Write,
    findings: &[(&str, &Finding)],
    has_clusters: bool,
    flags: &Flags,
) -> io::Result<()> {
    let limit = if flags.all {
        usize::MAX
    } else {
        MAX_OBJECTS_PER_REASON
    };
    let first = &findings[0].1.remedy;
    let is_shared = findings.iter().all(|(_, finding)| finding.remedy == *first);
    for (cluster, finding) in findings.iter().take(limit) {
        let cluster = if has_clusters {
            format!("{cluster}: ")
        } else {
            String::new()
        };
        let place = finding.place.as_ref();
        let place = place.map_or_else(String::new, |place| {
            format!(" ({}:{})", place.file, place.line)
        });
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
        writeln!(
            out,
            "  and {} more (use --all to list them)",
            findings.len() - limit
        )?;
    }
    if is_shared {
        writeln!(out, "  -> {first}")?;
    }
    Ok(())
}

/// Lists the sources that could not be read. If `--all` is set, also lists the ignored findings.
fn ignored_and_unread(out: &mut impl Write, report: &Report, flags: &Flags) -> io::Result<()> {
    let listed = if flags.all { &report.ignored[..] } else { &[] };
    for ignored in listed {
        let finding = &ignored.finding;
        let because = &ignored.because;
        writeln!(
            out,
            "\nIgnored: {} for {} ({because})",
            finding.reason.name(),
            finding.object
        )?;
    }
    for gap in &report.not_read {
        let names: Vec<&str> = gap.not_checked.iter().map(|reason| reason.name()).collect();
        let source = &gap.source;
        let cause = &gap.cause;
        let names = names.join(", ");
        write!(out, "\n{BOLD}Not checked{BOLD:#}: ")?;
        if names.is_empty() {
            writeln!(out, "{source}: {cause}")?;
        } else {
            let name = &report.name;
            writeln!(out, "{names}; failed to read {source} in {name}: {cause}")?;
        }
    }
    Ok(())
}

fn summary(out: &mut impl Write, reports: &[Report], flags: &Flags) -> io::Result<()> {
    let count = |severity| {
        reports
            .iter()
            .map(|report| report.count(severity))
            .sum::<usize>()
    };
    let [critical, warning, advice] =
        [Severity::Critical, Severity::Warning, Severity::Advice].map(count);
    let ignored: usize = reports.iter().map(|report| report.ignored.len()).sum();
    let is_hidden = !flags.all && advice + ignored > 0;
    let hint = if is_hidden {
        " (use --all to show advice and ignored findings)"
    } else {
        ""
    };
    writeln!(
        out,
        "\n{critical} critical, {warning} warning, {advice} advice, {ignored} ignored{hint}"
    )
}
