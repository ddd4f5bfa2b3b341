//! The demo steps that run apps in several deployment models, and the table that compares the models.

use std::{fmt::Write as _, time::Duration};

use anyhow::{Context, Result, ensure};
use serde_json::json;
use trilby_test_process::until;

use super::{TIMEOUT, call};
use crate::{
    Apps,
    load::{self, DAPR},
    modes::{TestApp, rolled_out},
};

const CRON_JOB: &str = include_str!("../../../manifests/bound-cron.yaml");

/// The models to compare, as pairs of app name and `trilby.dev/mode` value.
const MODES: [(&str, Option<&str>); 4] = [
    ("no-dapr", None),
    ("sidecar", Some("sidecar")),
    ("deployment", Some("shared-deployment")),
    ("daemonset", Some("shared-daemonset")),
];

/// Runs a Job that calls another app through a shared instance.
pub(super) fn job(apps: &Apps<'_>) -> Result<String> {
    apps.kube
        .apply(&CRON_JOB.replace("${IMAGE}", &apps.image))?;
    rolled_out(apps, "deployment/nightly-shared")?;
    let kube = apps.kube;
    let name = format!("nightly-{}", std::process::id());
    kube.run(&["create", "job", &name, "--from=cronjob/nightly"])?;
    let condition = "--for=condition=Complete";
    let completed = kube.run(&["wait", "job", &name, condition, "--timeout=2m"]);
    completed.with_context(|| kube.pod_table())?;
    kube.run(&["delete", "cronjob,sharedinstance", "nightly"])?;
    Ok(format!("Job {name} completed without a daprd in its pod"))
}

/// Moves an app from a sidecar to a shared instance while another app calls it.
pub(super) fn change(apps: &Apps<'_>) -> Result<String> {
    // An earlier step has deleted the caller.
    apps.up()?;
    let before = TestApp {
        delays_sidecar: true,
        grace_period: 30,
        ..TestApp::new("mover", Some("sidecar"))
    };
    before.up(apps)?;
    let responds = || Ok(call(apps, "front", "call/mover/hello").ok());
    until("the app responds", TIMEOUT, responds)?;
    let after = TestApp {
        mode: Some("shared-deployment"),
        ..before
    };
    let url = [format!("{DAPR}/invoke/mover/method/hello")];
    let (outcome, changed) = load::during(apps, &url, 20, || after.change_mode(apps))?;
    changed?;
    ensure!(outcome.failed == 0, "{outcome}: {:?}", outcome.failures);
    after.down(apps)?;
    Ok(format!("from sidecar to shared-deployment: {outcome}"))
}

/// Starts one pod of the same app in each model. Returns a table of its memory, its start time and the
/// median duration of a call to the state store.
///
/// # Errors
/// Fails if an app does not start, a call fails, or the memory cannot be read.
pub fn compare_models(apps: &Apps<'_>) -> Result<String> {
    let all = MODES.map(|(name, mode)| TestApp {
        replicas: 0,
        ..TestApp::new(name, mode)
    });
    // Start the shared instances concurrently, before anything is measured.
    all.iter().try_for_each(|app| app.apply(apps))?;
    all.iter().try_for_each(|app| app.ready(apps))?;
    let heading = ["MEMORY PER POD", "SHARED MEMORY", "POD START", "STATE CALL"];
    let mut table = String::new();
    add_row(&mut table, "MODEL", &heading.map(str::to_owned))?;
    for app in all {
        let start = app.cold_start(apps)?;
        let (own, shared) = app.memory(apps)?;
        let latency = app
            .mode
            .map(|_| state_latency(apps, app.name))
            .transpose()?;
        app.down(apps)?;
        let cells = [
            Some(mebibytes(own)),
            (shared > 0).then(|| mebibytes(shared)),
            Some(format!("{:.1} s", start.as_secs_f64())),
            latency.map(|latency| format!("{:.1} ms", latency.as_secs_f64() * 1e3)),
        ];
        let cells = cells.map(|cell| cell.unwrap_or_else(|| "-".to_owned()));
        add_row(&mut table, app.mode.unwrap_or("without Dapr"), &cells)?;
    }
    Ok(table)
}

fn add_row(table: &mut String, model: &str, cells: &[String; 4]) -> std::fmt::Result {
    let [own, shared, start, latency] = cells;
    writeln!(
        table,
        "{model:<18}{own:>16}{shared:>16}{start:>12}{latency:>12}"
    )
}

fn state_latency(apps: &Apps<'_>, app: &str) -> Result<Duration> {
    let url = format!("{DAPR}/state/statestore/nothing");
    let load = json!({"urls": [url], "rate": 50, "seconds": 2, "max_in_flight": 1});
    let outcome = load::run(apps, app, &load)?;
    ensure!(outcome["failed"] == 0, "{outcome}");
    let median = outcome["median_us"].as_u64();
    Ok(Duration::from_micros(
        median.context("the report has no median")?,
    ))
}

#[expect(
    clippy::cast_precision_loss,
    reason = "memory sizes are far below 2^53 bytes"
)]
fn mebibytes(bytes: u64) -> String {
    format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20))
}
