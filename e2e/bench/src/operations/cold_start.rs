//! Times the start of an app's only pod, until its first Dapr call has succeeded.

use anyhow::Result;
use jiff::Timestamp;
use trilby_e2e::{Apps, load::DAPR, modes::TestApp};

use super::{SHARED, SIDECAR, Timing, rolled_out_in_mode, wait_for_pod_count};
use crate::{figures::median, models::seconds_until_listening};

/// The number of apps in each mode. The table has the median of their times.
const ROUNDS: usize = 3;

/// An app whose pods listen only after they have read from the state store.
struct App {
    name: String,
    mode: &'static str,
}

pub(super) fn timings(apps: &Apps<'_>) -> Result<[Timing; 2]> {
    let modes = (0..ROUNDS).flat_map(|_| [SHARED, SIDECAR]).enumerate();
    let all = modes.map(|(number, mode)| App::create(apps, number, mode));
    let all = all.collect::<Result<Vec<_>>>()?;
    let new = start_each(apps, &all, "First call of a new bound app")?;
    for app in &all {
        TestApp::new(&app.name, None).scale(apps, 0)?;
    }
    for app in &all {
        wait_for_pod_count(apps, &app.name, 0)?;
    }
    let scaled = start_each(
        apps,
        &all,
        "First call of a bound app that scales from zero",
    )?;
    Ok([new, scaled])
}

fn start_each(apps: &Apps<'_>, all: &[App], operation: &str) -> Result<Timing> {
    let times = all.iter().map(|app| Ok((app.mode, app.start(apps)?)));
    let times = times.collect::<Result<Vec<_>>>()?;
    eprintln!("{operation}: {times:.2?}");
    let median_of = |wanted| {
        let of_mode = times.iter().filter(|(mode, _)| *mode == wanted);
        median(of_mode.map(|(_, seconds)| *seconds))
    };
    Ok(Timing {
        operation: operation.to_owned(),
        seconds: median_of(SHARED),
        control: "With a sidecar",
        control_seconds: median_of(SIDECAR),
    })
}

// === impl App ===

impl App {
    /// Creates the Deployment without pods and without Dapr, so that it gets no instance yet.
    fn create(apps: &Apps<'_>, number: usize, mode: &'static str) -> Result<Self> {
        let name = format!("cold-{number}");
        let app = TestApp {
            replicas: 0,
            ..TestApp::new(&name, None)
        };
        app.apply(apps)?;
        let first_call = format!("WAIT_FOR={DAPR}/state/statestore/nothing");
        apps.kube
            .run(&["set", "env", "deployment", &name, &first_call])?;
        Ok(Self { name, mode })
    }

    /// Requests one pod with Dapr, and returns the seconds until it listens.
    fn start(&self, apps: &Apps<'_>) -> Result<f64> {
        let requested = Timestamp::now();
        TestApp::new(&self.name, Some(self.mode)).apply(apps)?;
        let pod = rolled_out_in_mode(apps, &self.name, self.mode)?;
        seconds_until_listening(apps, &pod, requested)
    }
}
