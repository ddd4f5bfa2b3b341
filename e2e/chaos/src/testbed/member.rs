//! The process of one node.

use std::{
    fs::File,
    path::Path,
    process::{Child, Command, Stdio},
};

use anyhow::{Context, Result};

/// A process that can be started again with the same command. Dropping it kills the process.
#[derive(Debug)]
pub(crate) struct Member {
    command: Command,
    /// `None` between [`Member::kill`] and [`Member::restart`].
    child: Option<Child>,
}

impl Member {
    /// Starts the process. All of its restarts append to the same log.
    pub(super) fn start(mut command: Command, log: &Path) -> Result<Self> {
        let file = File::options().create(true).append(true).open(log);
        let file = file.with_context(|| format!("failed to create {}", log.display()))?;
        command.stdin(Stdio::null());
        command.stdout(file.try_clone()?).stderr(file);
        let mut member = Self {
            command,
            child: None,
        };
        member.restart()?;
        Ok(member)
    }

    pub(crate) fn pid(&self) -> Result<u32> {
        Ok(self.child.as_ref().context("the process was killed")?.id())
    }

    /// Sends SIGKILL. The process stays down until [`Member::restart`].
    pub(crate) fn kill(&mut self) -> Result<()> {
        if let Some(mut child) = self.child.take() {
            child.kill()?;
            child.wait()?;
        }
        Ok(())
    }

    pub(crate) fn restart(&mut self) -> Result<()> {
        self.child = Some(self.command.spawn().context("failed to run ip")?);
        Ok(())
    }

    /// Returns true if the process had exited by itself and was started again.
    pub(super) fn restart_if_exited(&mut self) -> Result<bool> {
        let status = self.child.as_mut().map(Child::try_wait).transpose()?;
        let has_exited = status.flatten().is_some();
        if has_exited {
            self.restart()?;
        }
        Ok(has_exited)
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        // The kernel kills any survivor when the test exits.
        let _ = self.kill();
    }
}
