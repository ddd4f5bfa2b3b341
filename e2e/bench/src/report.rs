//! The whole run, its table and its JSON.

use std::{fmt::Write, fs, path::Path};

use anyhow::{Context, Result};
use serde_json::{Value, json};

use crate::{
    chart, figures::Row, flags::Flags, limits, measure, service::Maker, stage::Stage, workloads,
};

/// Measures what the flags select, prints the table, and writes the JSON and the chart.
pub(crate) async fn run(flags: &Flags) -> Result<()> {
    let workspace = fs::canonicalize(&flags.workspace).context("open the checkout")?;
    let limits = limits::read(&workspace)?;
    let (rows, busy) = measure_all(&workspace, flags).await?;
    print!("{}", table(&rows));
    println!("The ratio is Trilby's figure divided by Dapr's. For a rate, higher is better.");
    println!("Load average at the start and after each part: {busy:?}");
    let json = serde_json::to_string_pretty(&describe(&rows, flags, &busy))?;
    let directory = workspace.join(".cache/bench");
    write(&directory, "results.json", &json)?;
    write(&directory, "benchmarks.svg", &chart::render(&limits, &rows))?;
    if flags.check {
        limits::check(&limits, &rows)?;
    }
    Ok(())
}

/// Returns the rows, and the load average at the start and after each part.
async fn measure_all(workspace: &Path, flags: &Flags) -> Result<(Vec<Row>, Vec<f64>)> {
    let (mut rows, mut busy) = (Vec::new(), vec![load_average()?]);
    if flags.has_workloads() {
        rows = workloads::run(workspace, flags).await?;
        busy.push(load_average()?);
    }
    if flags.services().next().is_some() {
        let stage = Stage::set(workspace, &Maker::BOTH).await?;
        for service in flags.services() {
            rows.extend(measure::service(&stage, service, flags).await?);
            busy.push(load_average()?);
        }
    }
    Ok((rows, busy))
}

fn write(directory: &Path, name: &str, content: &str) -> Result<()> {
    let file = directory.join(name);
    let written = fs::create_dir_all(directory).and_then(|()| fs::write(&file, content));
    written.with_context(|| format!("failed to write {}", file.display()))?;
    println!("Wrote {}", file.display());
    Ok(())
}

/// How many threads wanted a processor in the last minute: a busy machine makes all times longer.
fn load_average() -> Result<f64> {
    let text = fs::read_to_string("/proc/loadavg")?;
    let first = text.split(' ').next().unwrap_or_default();
    first.parse().context("read /proc/loadavg")
}

fn table(rows: &[Row]) -> String {
    let mut text = line("group", "measure", "unit", "Trilby", "Dapr", "ratio");
    let mut last = "";
    for row in rows {
        // A service is named once, on its first line.
        let name = if row.service == last { "" } else { row.service };
        last = row.service;
        let ratio = row
            .ratio()
            .map_or("-".into(), |ratio| format!("{ratio:.2}"));
        let values = [row.ours, row.original].map(shown);
        text += &line(name, &row.measure, row.unit, &values[0], &values[1], &ratio);
    }
    text
}

fn line(
    service: &str,
    measure: &str,
    unit: &str,
    ours: &str,
    original: &str,
    ratio: &str,
) -> String {
    let mut line = String::new();
    // Writing to a string can't fail.
    let _ = writeln!(
        line,
        "{service:<10} {measure:<70} {unit:<6} {ours:>9} {original:>9} {ratio:>6}"
    );
    line
}

/// Three digits or more, as far as they mean something.
pub(crate) fn shown(value: f64) -> String {
    let decimals = match value {
        ..10.0 => 2,
        ..100.0 => 1,
        _ => 0,
    };
    format!("{value:.decimals$}")
}

fn describe(rows: &[Row], flags: &Flags, busy: &[f64]) -> Value {
    let row = |row: &Row| {
        json!({
            "service": row.service, "measure": row.measure, "unit": row.unit,
            "ours": row.ours, "original": row.original, "ratio": row.ratio(),
        })
    };
    json!({
        "starts": flags.starts,
        "rest_seconds": flags.rest().as_secs(),
        "load_seconds": flags.load().as_secs(),
        "load_average": busy,
        "results": rows.iter().map(row).collect::<Vec<_>>(),
    })
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn row(measure: &str, ours: f64) -> Row {
        Row {
            service: "sentry",
            measure: measure.into(),
            unit: "ms",
            ours,
            original: 40.0,
        }
    }

    #[test]
    fn names_a_service_once() {
        let table = table(&[row("a", 10.0), row("b", 20.0)]);
        assert_eq!(table.matches("sentry").count(), 1);
        assert!(
            table.contains(" 0.25\n") && table.contains(" 0.50\n"),
            "{table}"
        );
    }

    #[rstest]
    #[case(1.234, "1.23")]
    #[case(12.34, "12.3")]
    #[case(1234.5, "1234")]
    fn shows_what_means_something(#[case] value: f64, #[case] expected: &str) {
        assert_eq!(shown(value), expected);
    }
}
