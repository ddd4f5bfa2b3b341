//! A control plane with one app.

use std::{
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use anyhow::Result;
use tempfile::TempDir;

use super::{
    control_plane::{ControlPlane, Started},
    sidecar::Sidecar,
    workflows,
};
use crate::figures::Figure;

/// The running processes. They are killed when this value is dropped, before their directory.
#[derive(Debug)]
pub(super) struct Deployment {
    pub(super) sidecar: Sidecar,
    control_plane: Started,
    workspace: PathBuf,
    directory: TempDir,
}

// === impl Deployment ===

impl Deployment {
    /// Starts all processes, and waits until they have completed some workflows.
    pub(super) async fn start(workspace: &Path, control_plane: ControlPlane) -> Result<Self> {
        let directory = tempfile::tempdir()?;
        let control_plane = control_plane.start(workspace, directory.path()).await?;
        let sidecar = Sidecar::start(workspace, directory.path(), &control_plane, true).await?;
        workflows::warm_up(&sidecar).await?;
        Ok(Self {
            sidecar,
            control_plane,
            workspace: workspace.to_owned(),
            directory,
        })
    }

    /// Starts another replica of the app, which hosts actors but no workflows.
    pub(super) async fn add_host(&self) -> Result<Sidecar> {
        Sidecar::start(
            &self.workspace,
            self.directory.path(),
            &self.control_plane,
            false,
        )
        .await
    }

    /// Runs a load that returns how many items it has completed. Returns their rate and the CPU
    /// time per item. `item` is a singular noun, such as `workflow`.
    pub(super) async fn measure(
        &self,
        item: &str,
        load: impl Future<Output = Result<usize>>,
    ) -> Result<Vec<Figure>> {
        let (before, start) = (self.cpu()?, Instant::now());
        let count = u32::try_from(load.await?)?;
        let (elapsed, after) = (start.elapsed(), self.cpu()?);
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
