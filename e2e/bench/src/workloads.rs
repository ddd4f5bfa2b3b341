//! Whole workloads through an unmodified daprd.
//!
//! The control planes take turns, so that a slow minute of the host affects all of them, and each
//! figure is the median of its rounds. Each round has new processes: otherwise the background work of
//! one control plane would slow down the next, and daprd would slow down as its state store grows.

mod actors;
mod control_plane;
mod deployment;
mod reminders;
mod sidecar;
mod workflows;

use std::{path::Path, time::Duration};

use anyhow::Result;
use trilby_cluster::Progress;

use self::{control_plane::ControlPlane, deployment::Deployment};
use crate::{
    figures::{Figure, Row},
    flags::Flags,
};

/// The number of concurrent clients in measurements of throughput.
const CLIENTS: usize = 16;
/// The number of rounds with one scheduler replica, and with three.
const ROUNDS: [usize; 2] = [7, 3];
const QUICK_ROUNDS: [usize; 2] = [3, 1];
/// The duration of the load of workflows in each round. The other loads take half of it.
const DURATION: Duration = Duration::from_secs(3);

/// Compares Trilby with Dapr on one and on three scheduler replicas.
pub(crate) async fn run(workspace: &Path, flags: &Flags) -> Result<Vec<Row>> {
    use ControlPlane::{Dapr, Trilby, TrilbyDev};

    let rounds = if flags.quick { QUICK_ROUNDS } else { ROUNDS };
    Progress.note("workloads: one scheduler replica");
    let single = [Dapr(1), Trilby(1), TrilbyDev];
    let [dapr, trilby, dev] = compare(workspace, single, rounds[0]).await?;
    let mut rows = Row::pair("1 replica", trilby, &dapr)?;
    rows.extend(Row::pair("trilby dev", dev, &dapr)?);

    Progress.note("workloads: three scheduler replicas");
    let [dapr, trilby] = compare(workspace, [Dapr(3), Trilby(3)], rounds[1]).await?;
    rows.extend(Row::pair("3 replicas", trilby, &dapr)?);
    Ok(rows)
}

/// Returns the figures of each control plane.
async fn compare<const N: usize>(
    workspace: &Path,
    control_planes: [ControlPlane; N],
    rounds: usize,
) -> Result<[Vec<Figure>; N]> {
    let mut results = control_planes.map(|_| Vec::new());
    for _ in 0..rounds {
        for (control_plane, results) in control_planes.into_iter().zip(&mut results) {
            let deployment = Deployment::start(workspace, control_plane).await?;
            let mut figures = workflows::run(&deployment, DURATION).await?;
            figures.extend(reminders::run(&deployment, DURATION).await?);
            results.push(figures);
        }
    }
    let mut results = results.map(|rounds| Figure::medians(&rounds));
    for (control_plane, figures) in control_planes.into_iter().zip(&mut results) {
        let deployment = Deployment::start(workspace, control_plane).await?;
        figures.extend(actors::run(&deployment).await?);
    }
    Ok(results)
}
