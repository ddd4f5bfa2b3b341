//! Demo step that runs one app with several values of `trilby.dev/mode`. The step compares the
//! app's cold start time and memory usage in each mode.

use anyhow::Result;

use crate::{Apps, modes::TestApp};

/// The modes to compare, as pairs of app name and `trilby.dev/mode` value. The app name also labels
/// the result.
const MODES: [(&str, Option<&str>); 4] = [
    ("no-dapr", None),
    ("sidecar", Some("sidecar")),
    ("deployment", Some("shared-deployment")),
    ("daemonset", Some("shared-daemonset")),
];

/// Starts the app in each mode, and reports its cold start time and resident memory.
///
/// # Errors
/// Fails if an app does not start or its memory cannot be read.
pub fn modes(apps: &Apps<'_>) -> Result<String> {
    let all = MODES.map(|(name, mode)| TestApp {
        replicas: 0,
        ..TestApp::new(name, mode)
    });
    // Start the shared instances concurrently, before anything is measured.
    all.iter().try_for_each(|app| app.apply(apps))?;
    all.iter().try_for_each(|app| app.ready(apps))?;
    let mut results = Vec::new();
    for app in all {
        let name = app.name;
        let cold_start = app.cold_start(apps)?;
        let (own, instance) = app.memory(apps)?;
        app.down(apps)?;
        let instance = match instance {
            0 => String::new(),
            shared => format!(" + {:.1} MiB shared", mebibytes(shared)),
        };
        results.push(format!(
            "{name}: {:.1} s, {:.1} MiB{instance}",
            cold_start.as_secs_f64(),
            mebibytes(own)
        ));
    }
    Ok(results.join("; "))
}

#[expect(
    clippy::cast_precision_loss,
    reason = "memory sizes are far below 2^53 bytes"
)]
fn mebibytes(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}
