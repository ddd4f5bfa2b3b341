//! Runs the default benchmarks and reports the results as a table, a JSON file and a chart.

use std::{fmt::Write, fs, path::Path};

use anyhow::{Context, Result};
use serde_json::{Value, json};
use trilby_test_process::summary;

use crate::{
    chart,
    figures::{Row, format_value},
    flags::Flags,
    limits, measure,
    service::Implementation,
    stage::Stage,
    workloads,
};

/// Runs the benchmarks that the flags select, prints the table, and writes the JSON file and the
/// chart.
pub(crate) async fn run(flags: &Flags) -> Result<()> {
    let workspace =
        fs::canonicalize(&flags.workspace).context("failed to open the workspace directory")?;
    let limits = limits::read(&workspace)?;
    let (rows, load_averages) = measure_all(&workspace, flags).await?;
    print_conclusion(&rows, &load_averages);
    let json = serde_json::to_string_pretty(&describe(&rows, flags, &load_averages))?;
    let directory = workspace.join(".cache/bench");
    write(&directory, "results.json", &json)?;
    write(&directory, "benchmarks.svg", &chart::render(&limits, &rows))?;
    if flags.goals {
        limits::report(&limits, &rows)?;
    }
    Ok(())
}

/// Runs the workloads with network and disk delays, and prints their table. No figure is a failure.
pub(crate) async fn delays(workspace: &Path) -> Result<bool> {
    print_groups(&workloads::delays::run(workspace).await?);
    Ok(true)
}

/// Runs the benchmarks and returns the report rows. Also returns the host's load averages, sampled
/// at the start and after each benchmark. Prints each result at once, because a later benchmark can
/// fail.
async fn measure_all(workspace: &Path, flags: &Flags) -> Result<(Vec<Row>, Vec<f64>)> {
    let mut rows = Vec::new();
    let mut load_averages = vec![load_average()?];
    if flags.has_workloads() {
        rows = workloads::run(workspace, flags).await?;
        print_groups(&rows);
        load_averages.push(load_average()?);
    }
    if flags.services().next().is_some() {
        let stage = Stage::start(workspace, &Implementation::BOTH).await?;
        for service in flags.services() {
            let measured = measure::service(&stage, service, flags).await?;
            print_groups(&measured);
            rows.extend(measured);
            load_averages.push(load_average()?);
        }
    }
    Ok((rows, load_averages))
}

fn write(directory: &Path, name: &str, content: &str) -> Result<()> {
    let file = directory.join(name);
    let written = fs::create_dir_all(directory).and_then(|()| fs::write(&file, content));
    written.with_context(|| format!("failed to write {}", file.display()))?;
    println!("Wrote {}", file.display());
    Ok(())
}

/// Returns the host's one-minute load average. A busy host inflates all measured times.
fn load_average() -> Result<f64> {
    let text = fs::read_to_string("/proc/loadavg")?;
    let first = text.split(' ').next().unwrap_or_default();
    first.parse().context("failed to parse /proc/loadavg")
}

/// Prints a Markdown table for each group.
fn print_groups(rows: &[Row]) {
    for group in rows.chunk_by(|a, b| a.service == b.service) {
        let name = group[0].service;
        println!("\n## {name}\n");
        summary::table(name, table(group, |row| row.measure.clone()));
    }
}

/// Prints a Markdown table with the rows in which Trilby is worse.
fn print_conclusion(rows: &[Row], load_averages: &[f64]) {
    println!("\n## Where Trilby is worse\n");
    let worse: Vec<_> = rows.iter().filter(|row| row.is_worse()).cloned().collect();
    let label = |row: &Row| format!("{}: {}", row.service, row.measure);
    summary::table("worse", table(&worse, label));
    println!("\nThe ratio is Trilby's result divided by Dapr's. For a rate, higher is better.");
    println!("Load average at the start and after each part: {load_averages:?}");
}

fn table(rows: &[Row], label: impl Fn(&Row) -> String) -> String {
    let mut text = "| Measure | Trilby | Dapr | Ratio |\n|---|--:|--:|--:|\n".to_owned();
    for row in rows {
        let mut label = label(row);
        if let Some(first) = label.get_mut(..1) {
            first.make_ascii_uppercase();
        }
        let [trilby, dapr] = [row.trilby, row.dapr].map(|value| {
            let text = format!("{} {}", format_value(value), row.unit);
            text.trim_end().to_owned()
        });
        let ratio = row
            .ratio()
            .map_or("-".into(), |ratio| format!("{ratio:.2}"));
        let _ = writeln!(text, "| {label} | {trilby} | {dapr} | {ratio} |");
    }
    text
}

fn describe(rows: &[Row], flags: &Flags, load_averages: &[f64]) -> Value {
    let row = |row: &Row| {
        json!({
            "service": row.service, "measure": row.measure, "unit": row.unit,
            "trilby": row.trilby, "dapr": row.dapr, "ratio": row.ratio(),
        })
    };
    json!({
        "starts": flags.starts,
        "rest_seconds": flags.idle_time().as_secs(),
        "load_seconds": flags.load().as_secs(),
        "load_average": load_averages,
        "results": rows.iter().map(row).collect::<Vec<_>>(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(measure: &str, trilby: f64) -> Row {
        Row {
            service: "sentry",
            measure: measure.into(),
            unit: "ms",
            trilby,
            dapr: 40.0,
        }
    }

    #[test]
    fn formats_rows_as_markdown() {
        let table = table(&[row("start", 10.0)], |row| row.measure.clone());
        assert!(
            table.ends_with("|\n| Start | 10.0 ms | 40.0 ms | 0.25 |\n"),
            "{table}"
        );
    }
}
