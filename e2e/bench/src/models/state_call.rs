//! Compares a state call through a relay and its instance with the same call to a sidecar.
//!
//! Both apps run at the same time and take turns, because the speed of a host drifts by more than
//! the difference between them.

use anyhow::Result;
use trilby_e2e::Apps;

use super::{measure::median_millis, model::Model};
use crate::figures::{Figure, interleaved_medians};

const APPS: [(Model, &str); 2] = [
    (Model::Deployment, "on-instance"),
    (Model::Sidecars, "with-sidecar"),
];
const VALUE_KIB: [usize; 2] = [1, 100];
const ROUNDS: usize = 5;
const SECONDS: u32 = 2;
/// The goal for the duration on the instance, divided by that with a sidecar.
const GOAL: f64 = 1.25;

/// Returns a table with a row for each size of the saved value.
pub(super) fn table(apps: &Apps<'_>) -> Result<String> {
    for (model, name) in APPS {
        model.deploy(apps, name)?;
    }
    let save = |app: &str, kib: usize| {
        let millis = median_millis(apps, app, "state/statestore", kib * 1024, SECONDS)?;
        Ok(Figure::new(format!("Save {kib} KiB"), "ms", millis))
    };
    let [shared, sidecar] = interleaved_medians(ROUNDS, &APPS, |(_, app)| {
        VALUE_KIB.into_iter().map(|kib| save(app, kib)).collect()
    })?;
    let mut lines = vec![
        "| State call, ms | Relay and instance | Sidecar | Ratio | Goal, at most |".to_owned(),
        "|---|--:|--:|--:|--:|".to_owned(),
    ];
    let pairs = shared.iter().zip(&sidecar);
    lines.extend(pairs.map(|(shared, sidecar)| shared.row_with_goal(sidecar, GOAL)));
    Ok(lines.join("\n"))
}
