//! The process of one node.

use std::{path::PathBuf, process::Command};

use anyhow::{Result, ensure};
use trilby_test_process::{Process, Signal};

/// A process that can be restarted with the same command. Dropping this value kills the process.
#[derive(Debug)]
pub struct Member {
    command: Command,
    log: PathBuf,
    pub(crate) process: Process,
    /// True from a kill or a termination until [`Member::restart`].
    is_down: bool,
}

impl Member {
    /// Starts the process. After a restart, the process appends to the same log file.
    pub(crate) fn start(mut command: Command, log: PathBuf) -> Result<Self> {
        Ok(Self {
            process: Process::start(&mut command, &log)?,
            command,
            log,
            is_down: false,
        })
    }

    /// Returns the process ID. Fails if the process was killed.
    pub fn pid(&self) -> Result<u32> {
        ensure!(!self.is_down, "the process was killed");
        Ok(self.process.pid())
    }

    /// Sends SIGKILL. The process stays down until [`Member::restart`].
    pub fn kill(&mut self) -> Result<()> {
        self.is_down = true;
        self.process.kill()
    }

    /// Sends SIGTERM. The process stays down until [`Member::restart`].
    pub(crate) fn terminate(&mut self) -> Result<()> {
        let pid = self.pid()?;
        self.is_down = true;
        trilby_test_process::signal(pid, Signal::TERM)
    }

    /// Starts the process again after [`Member::kill`].
    pub fn restart(&mut self) -> Result<()> {
        self.process = Process::start(&mut self.command, &self.log)?;
        self.is_down = false;
        Ok(())
    }

    /// Restarts the process if it has exited by itself. Returns true if it was restarted.
    pub(crate) fn restart_if_exited(&mut self) -> Result<bool> {
        let has_exited = !self.is_down && self.process.exit_status()?.is_some();
        if has_exited {
            self.restart()?;
        }
        Ok(has_exited)
    }
}
