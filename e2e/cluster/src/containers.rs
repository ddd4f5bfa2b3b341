use crate::paths::RUN;
use anyhow::Result;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use trilby_packaging::command::output;
use trilby_test_process::until;

/// Client for a node's containerd, using the `ctr` command.
pub(crate) struct Containers {
    folder: PathBuf,
}

impl Containers {
    pub(crate) fn new(node: &str) -> Self {
        Self {
            folder: Path::new(RUN).join(node),
        }
    }

    pub(crate) fn socket(&self) -> PathBuf {
        self.folder.join("containerd.sock")
    }

    pub(crate) fn state(&self) -> PathBuf {
        self.folder.join("containerd")
    }

    pub(crate) fn ctr(&self) -> Command {
        let mut command = Command::new("ctr");
        command
            .arg("--address")
            .arg(self.socket())
            .args(["--namespace", "k8s.io"]);
        command
    }

    pub(crate) fn await_ready(&self, alive: impl Fn() -> Result<()>) -> Result<()> {
        until("containerd is ready", Duration::from_secs(30), || {
            alive()?;
            Ok(output(self.ctr().args(["version"])).is_ok().then_some(()))
        })
    }

    pub(crate) fn images(&self) -> Result<Vec<String>> {
        let list = output(self.ctr().args(["images", "list", "--quiet"]))?;
        Ok(list.lines().map(str::to_owned).collect())
    }

    pub(crate) fn import(&self, archive: &Path) -> Result<()> {
        output(self.ctr().args(["images", "import"]).arg(archive)).map(drop)
    }

    /// Stops and removes all containers, including those left by a previous containerd.
    pub(crate) fn remove_all(&self) -> Result<()> {
        let list = output(self.ctr().args(["containers", "list", "--quiet"]))?;
        let containers: Vec<&str> = list.split_whitespace().collect();
        if containers.is_empty() {
            return Ok(());
        }
        // Some containers no longer have a task. `ctr` reports an error for those, but still
        // processes the others.
        output(
            self.ctr()
                .args(["tasks", "delete", "--force"])
                .args(&containers),
        )
        .ok();
        output(self.ctr().args(["containers", "delete"]).args(&containers)).map(drop)
    }
}
