//! Whole workflows through an unmodified daprd, on each control plane in turn.

mod control_plane;
mod sidecar;

use std::{
    path::Path,
    time::{Duration, Instant},
};

use anyhow::Result;
use futures::future::try_join_all;

use self::{control_plane::ControlPlane, sidecar::Sidecar};

/// The number of concurrent clients in the measurement of throughput.
const CLIENTS: usize = 16;
const WARM_UP: Duration = Duration::from_secs(1);

/// The results for one control plane.
#[derive(Debug)]
struct Results {
    per_second: f64,
    /// The CPU time per workflow of placement, the scheduler and etcd, at [`CLIENTS`] clients.
    control_plane_cpu: Duration,
    sidecar_cpu: Duration,
    /// The median duration of a workflow that runs alone.
    latency: Duration,
}

/// Measures each control plane for `duration` per load, and prints a table.
pub(crate) async fn run(workspace: &Path, duration: Duration) -> Result<()> {
    println!(
        "{:<20}{:>14}{:>24}{:>16}{:>20}",
        "", "workflows/s", "control plane CPU ms", "daprd CPU ms", "latency alone ms"
    );
    for control_plane in ControlPlane::ALL {
        let results = measure(workspace, control_plane, duration).await?;
        let millis = |time: Duration| time.as_secs_f64() * 1000.0;
        println!(
            "{:<20}{:>14.0}{:>24.1}{:>16.1}{:>20.1}",
            control_plane.name(),
            results.per_second,
            millis(results.control_plane_cpu),
            millis(results.sidecar_cpu),
            millis(results.latency),
        );
    }
    Ok(())
}

async fn measure(workspace: &Path, kind: ControlPlane, duration: Duration) -> Result<Results> {
    let directory = tempfile::tempdir()?;
    let control_plane = kind.start(workspace, directory.path()).await?;
    let sidecar = Sidecar::start(workspace, directory.path(), &control_plane).await?;
    load(&sidecar, CLIENTS, WARM_UP).await?;

    let (before, start) = ([control_plane.cpu()?, sidecar.cpu()?], Instant::now());
    let count = u32::try_from(load(&sidecar, CLIENTS, duration).await?.len())?;
    let per_second = f64::from(count) / start.elapsed().as_secs_f64();
    let control_plane_cpu = control_plane.cpu()?.saturating_sub(before[0]) / count;
    let sidecar_cpu = sidecar.cpu()?.saturating_sub(before[1]) / count;

    let mut latencies = load(&sidecar, 1, duration).await?;
    latencies.sort();
    Ok(Results {
        per_second,
        control_plane_cpu,
        sidecar_cpu,
        latency: latencies[latencies.len() / 2],
    })
}

/// Runs workflows back to back in each client, and returns their durations: at least one.
async fn load(sidecar: &Sidecar, clients: usize, duration: Duration) -> Result<Vec<Duration>> {
    let deadline = Instant::now() + duration;
    let client = async |_| {
        let mut latencies = Vec::new();
        while latencies.is_empty() || Instant::now() < deadline {
            let start = Instant::now();
            sidecar.run_workflow().await?;
            latencies.push(start.elapsed());
        }
        anyhow::Ok(latencies)
    };
    Ok(try_join_all((0..clients).map(client)).await?.concat())
}
