//! A running control plane with one app and its sidecar.

use std::{
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use anyhow::Result;
use tempfile::TempDir;

use super::{
    control_plane::{ControlPlane, Hardware, RunningControlPlane},
    sidecar::{Sidecar, StateStore},
};
use crate::figures::Figure;

/// A running control plane, app and sidecar. Dropping this value kills the processes and then
/// removes their directory.
#[derive(Debug)]
pub(super) struct Deployment {
    pub(super) sidecar: Sidecar,
    control_plane: RunningControlPlane,
    workspace: PathBuf,
    directory: TempDir,
}

// === impl Deployment ===

impl Deployment {
    /// Starts all processes and waits until they are healthy.
    pub(super) async fn start(
        workspace: &Path,
        control_plane: ControlPlane,
        hardware: Hardware,
    ) -> Result<Self> {
        let directory = tempfile::tempdir()?;
        let control_plane = control_plane
            .start(workspace, directory.path(), hardware)
            .await?;
        let sidecar = Sidecar::start(
            workspace,
            directory.path(),
            &control_plane,
            StateStore::InMemory,
            true,
        )
        .await?;
        Ok(Self {
            sidecar,
            control_plane,
            workspace: workspace.to_owned(),
            directory,
        })
    }

    /// Starts another replica of the app. The new replica hosts actors but no workflows.
    pub(super) async fn add_host(&self) -> Result<Sidecar> {
        Sidecar::start(
            &self.workspace,
            self.directory.path(),
            &self.control_plane,
            StateStore::InMemory,
            false,
        )
        .await
    }

    /// Runs the load generator `load`, and returns the throughput and the CPU time per operation.
    /// `load` must return the number of operations that it completed. `item` is the operation's
    /// name in the report, such as `workflow`.
    pub(super) async fn measure(
        &self,
        item: &str,
        load: impl Future<Output = Result<usize>>,
    ) -> Result<Vec<Figure>> {
        let before = self.cpu()?;
        let start = Instant::now();
        let count = u32::try_from(load.await?)?;
        let elapsed = start.elapsed();
        let after = self.cpu()?;
        let cpu = |index: usize| after[index].saturating_sub(before[index]) / count;
        Ok(vec![
            Figure::new(
                format!("{item}s"),
                "/s",
                f64::from(count) / elapsed.as_secs_f64(),
            ),
            Figure::millis(format!("control plane CPU per {item}"), cpu(0)),
            Figure::millis(format!("daprd CPU per {item}"), cpu(1)),
        ])
    }

    fn cpu(&self) -> Result<[Duration; 2]> {
        Ok([self.control_plane.cpu()?, self.sidecar.cpu()?])
    }
}
