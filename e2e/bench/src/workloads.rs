//! End-to-end workloads that run through an unmodified daprd.
//!
//! The benchmark alternates between the control planes, so that a slow period on the host affects
//! every control plane. All tests are repeated several times, and the median is reported.
//!
//! Each repetition starts new processes. Otherwise, background work from one control plane would
//! slow down the next control plane. daprd would also get slower as its state store grows.

mod actors;
mod control_plane;
pub(crate) mod delays;
mod deployment;
pub(crate) mod recovery;
mod reminders;
mod sidecar;
mod workflows;

use std::{path::Path, time::Duration};

use anyhow::Result;
use trilby_test_tools::Progress;

use self::{
    control_plane::{ControlPlane, Hardware},
    deployment::Deployment,
};
use crate::{
    figures::{Figure, Row},
    flags::Flags,
};

/// Number of concurrent clients in throughput measurements.
const CLIENTS: usize = 16;
/// How many times the tests are repeated. The first value is for one scheduler replica, and the
/// second is for three replicas.
const ROUNDS: [usize; 2] = [3, 5];
const QUICK_ROUNDS: [usize; 2] = [3, 1];
/// Duration of each run of the workflow throughput test. The other load tests take half as long.
const DURATION: Duration = Duration::from_secs(3);

/// Compares Trilby with Dapr, first with one scheduler replica and then with three.
pub(crate) async fn run(workspace: &Path, flags: &Flags) -> Result<Vec<Row>> {
    use ControlPlane::{Dapr, Trilby, TrilbyDev};

    let rounds = if flags.quick { QUICK_ROUNDS } else { ROUNDS };
    Progress.note("workloads: one scheduler replica");
    let single = [Dapr(1), Trilby(1), TrilbyDev];
    let [dapr, trilby, dev] = compare(workspace, single, Hardware::HOST, rounds[0]).await?;
    let mut rows = Row::pair("1 replica", trilby, &dapr)?;
    rows.extend(Row::pair("trilby dev", dev, &dapr)?);

    Progress.note("workloads: three scheduler replicas");
    let replicated = [Dapr(3), Trilby(3)];
    let [dapr, trilby] = compare(workspace, replicated, Hardware::HOST, rounds[1]).await?;
    rows.extend(Row::pair("3 replicas", trilby, &dapr)?);
    Ok(rows)
}

/// Runs all workloads against each control plane. Returns one list of measured values per control
/// plane, in the same order as `control_planes`.
async fn compare<const N: usize>(
    workspace: &Path,
    control_planes: [ControlPlane; N],
    hardware: Hardware,
    rounds: usize,
) -> Result<[Vec<Figure>; N]> {
    let mut results = control_planes.map(|_| Vec::new());
    for _ in 0..rounds {
        for (control_plane, results) in control_planes.into_iter().zip(&mut results) {
            let deployment = Deployment::start(workspace, control_plane, hardware).await?;
            workflows::warm_up(&deployment.sidecar).await?;
            let mut figures = workflows::run(&deployment, DURATION).await?;
            let rate = figures[0].value;
            Progress.note(&format!(
                "{control_plane:?}: {rate:.0} workflows per second"
            ));
            figures.extend(reminders::run(&deployment, DURATION).await?);
            figures.extend(workflows::run_large(&deployment, DURATION).await?);
            figures.extend(actors::run(&deployment).await?);
            results.push(figures);
        }
    }
    Ok(results.map(|rounds| Figure::medians(&rounds)))
}
