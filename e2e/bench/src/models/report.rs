//! Formats the measurements and the goals as Markdown tables.

use anyhow::{Context, Result};

use super::{
    measure::{Calls, MAX_PODS, Measured, SIZES},
    model::Model,
};

/// Returns a row for each model. A cell with three values has one for each of [`SIZES`].
pub(super) fn figures(results: &[Measured]) -> String {
    let mut lines = vec![
        "| Model | Memory, MiB | Pod start, s | State call, ms | Invocation, ms |".to_owned(),
        "|---|--:|--:|--:|--:|".to_owned(),
    ];
    for measured in results {
        let memory = SIZES.map(|pods| format!("{:.0}", memory(measured, pods)));
        let calls = |duration: fn(&Calls) -> f64| {
            let cells = measured
                .calls
                .iter()
                .map(|calls| format!("{:.2}", duration(calls)));
            cells.collect::<Vec<_>>().join(" / ")
        };
        lines.push(format!(
            "| {} | {} | {:.2} | {} | {} |",
            measured.model.name(),
            memory.join(" / "),
            measured.start,
            calls(|calls| calls.state),
            calls(|calls| calls.invocation),
        ));
    }
    lines.join("\n")
}

/// Compares the shared Deployment with its goals. A missed goal is a figure, and not a failure.
pub(super) fn goals(results: &[Measured]) -> Result<String> {
    let of = |model: Model| {
        let found = results.iter().find(|measured| measured.model == model);
        found.with_context(|| format!("failed to find the figures of {}", model.name()))
    };
    let shared = of(Model::Deployment)?;
    let plain = of(Model::PlainDaprd)?;
    let slowdown = |duration: fn(&Calls) -> f64| {
        let total = |measured: &Measured| measured.calls.iter().map(duration).sum::<f64>();
        total(shared) / total(plain)
    };
    let memory_share = memory(shared, MAX_PODS) / memory(of(Model::Sidecars)?, MAX_PODS);
    let start_delay = shared.start - of(Model::WithoutDapr)?.start;
    let rows = [
        (
            "Memory with 30 pods, relative to sidecars",
            memory_share,
            0.25,
        ),
        ("Delay of a pod's start, s", start_delay, 0.3),
        (
            "State call, relative to the plain daprd",
            slowdown(|calls| calls.state),
            1.25,
        ),
        (
            "Invocation, relative to the plain daprd",
            slowdown(|calls| calls.invocation),
            1.25,
        ),
        ("Anonymous memory of a relay, MiB", shared.relay_memory, 2.0),
    ];
    let rows = rows.map(|(measure, value, goal)| {
        let verdict = if value <= goal { "Met" } else { "Missed" };
        format!("| {measure} | {value:.2} | {goal} | {verdict} |")
    });
    let head = "| Shared Deployment | Measured | Goal, at most | Result |\n|---|--:|--:|---|";
    Ok(format!("{head}\n{}", rows.join("\n")))
}

fn memory(measured: &Measured, pods: u8) -> f64 {
    measured.memory[&pods]
}
