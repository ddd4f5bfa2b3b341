//! Times the rollouts that move an app from sidecars to a shared Deployment, and back.

use std::time::Instant;

use anyhow::Result;
use trilby_e2e::{Apps, modes::TestApp};

use super::{SHARED, SIDECAR, Timing, rolled_out_in_mode, wait_for_pod_count};

const PODS: [u8; 2] = [2, 20];

pub(super) fn timings(apps: &Apps<'_>) -> Result<Vec<Timing>> {
    let mut timings = Vec::new();
    for pods in PODS {
        timings.extend(there_and_back(apps, pods)?);
    }
    Ok(timings)
}

fn there_and_back(apps: &Apps<'_>, replicas: u8) -> Result<[Timing; 2]> {
    let name = &format!("moving-{replicas}");
    let in_mode = |mode| TestApp {
        replicas,
        ..TestApp::new(name, Some(mode))
    };
    let rollout = |mode: &str, start: &dyn Fn() -> Result<()>| -> Result<f64> {
        wait_for_pod_count(apps, name, replicas)?;
        let started = Instant::now();
        start()?;
        rolled_out_in_mode(apps, name, mode)?;
        let seconds = started.elapsed().as_secs_f64();
        eprintln!("rollout of {name} in mode {mode}: {seconds:.2} s");
        Ok(seconds)
    };
    in_mode(SIDECAR).up(apps)?;
    let restart = ["rollout", "restart", "deployment", name];
    let control_seconds = rollout(SIDECAR, &|| apps.kube.run(&restart).map(drop))?;
    let change = |mode, target: &str| -> Result<Timing> {
        Ok(Timing {
            operation: format!("Change of {replicas} pods to {target}"),
            seconds: rollout(mode, &|| in_mode(mode).apply(apps))?,
            control: "Restart with sidecars",
            control_seconds,
        })
    };
    Ok([
        change(SHARED, "a shared Deployment")?,
        change(SIDECAR, "sidecars")?,
    ])
}
