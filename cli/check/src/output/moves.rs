//! The part of the text output that shows which apps can move to a shared instance.

use std::cmp::Reverse;
use std::io::{self, Write};

use trilby_check_core::{Memory, Move, Report};

const LEGEND: &str = "Memory is in MiB, with sidecars -> with an instance and relays. RESERVED adds up \
    the requests. USED is an estimate.";

/// Writes one sentence for all reports, and a table of the apps if `is_detailed` is true.
pub(super) fn write(out: &mut impl Write, reports: &[Report], is_detailed: bool) -> io::Result<()> {
    let mut apps = Vec::new();
    for report in reports {
        let cluster = (reports.len() > 1).then(|| format!("{}: ", report.name));
        let cluster = cluster.unwrap_or_default();
        let name = |app: &Move| format!("{cluster}{}/{}", app.namespace, app.app);
        apps.extend(report.moves.iter().map(|app| (name(app), app)));
    }
    if apps.is_empty() {
        return Ok(());
    }
    let all = || apps.iter().map(|(_, app)| *app);
    let movable = all().filter(|app| app.obstacles.is_empty()).count();
    let saving = all().filter(|app| app.saves_memory()).count();
    let hint = if is_detailed {
        ""
    } else {
        " (use --all to list them)"
    };
    writeln!(
        out,
        "\nApps with sidecars: {}. Can move to a shared instance: {movable}. Would save memory: \
         {saving}{hint}.",
        apps.len()
    )?;
    if is_detailed {
        apps.sort_by_key(|(_, app)| (!app.obstacles.is_empty(), Reverse(app.pods)));
        table(out, &apps)?;
    }
    Ok(())
}

fn table(out: &mut impl Write, apps: &[(String, &Move)]) -> io::Result<()> {
    let names = apps.iter().map(|(name, _)| name.chars().count());
    let width = names.max().unwrap_or_default().max("APP".len());
    let row = |[name, pods, reserved, used, result]: [&str; 5]| {
        format!("  {name:width$}  {pods:>4}  {reserved:<13}  {used:<11}  {result}")
    };
    writeln!(
        out,
        "{}",
        row(["APP", "PODS", "RESERVED", "USED", "RESULT"])
    )?;
    for (name, app) in apps {
        let pods = app
            .pods
            .map_or_else(|| "?".to_owned(), |pods| pods.to_string());
        let [reserved, used] = [app.reserved, app.used].map(|memory| match memory {
            Some(Memory { sidecars, shared }) => format!("{sidecars} -> {shared}"),
            None => "?".to_owned(),
        });
        writeln!(
            out,
            "{}",
            row([name, &pods, &reserved, &used, &result(app)])
        )?;
        for obstacle in &app.obstacles {
            writeln!(out, "    {obstacle}")?;
        }
    }
    writeln!(out, "  {LEGEND}")
}

fn result(app: &Move) -> String {
    let savings = [(app.reserved, "reserved"), (app.used, "used")].map(|(memory, kind)| {
        let saving = memory.map(Memory::saving).filter(|saving| *saving > 0)?;
        Some(format!("{saving} MiB {kind}"))
    });
    let savings: Vec<_> = savings.into_iter().flatten().collect();
    if !app.obstacles.is_empty() {
        "cannot move:".to_owned()
    } else if app.pods.is_none() {
        "can move; the saving depends on the number of nodes".to_owned()
    } else if savings.is_empty() {
        "can move, but saves nothing".to_owned()
    } else {
        format!("saves {}", savings.join(", "))
    }
}
