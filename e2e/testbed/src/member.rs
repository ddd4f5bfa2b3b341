//! The process of one node.

use std::{
    fs::File,
    path::Path,
    process::{Child, Command, Stdio},
    time::Duration,
};

use anyhow::{Context, Result};
use rustix::{
    io::Errno,
    process::{Pid, Signal, kill_process},
};
use tokio::time::{Instant, sleep};

/// Time between SIGTERM and SIGKILL. This is the default of Kubernetes.
const GRACE_PERIOD: Duration = Duration::from_secs(30);
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A process that can be restarted with the same command. Dropping this value kills the process.
#[derive(Debug)]
pub struct Member {
    command: Command,
    /// The running process, or `None` between [`Member::kill`] and [`Member::restart`].
    child: Option<Child>,
}

impl Member {
    /// Starts the process. After a restart, the process appends to the same log file.
    pub fn start(mut command: Command, log: &Path) -> Result<Self> {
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

    /// Returns the process ID. Fails if the process was killed.
    pub fn pid(&self) -> Result<u32> {
        Ok(self.child.as_ref().context("the process was killed")?.id())
    }

    /// Sends SIGKILL. The process stays down until [`Member::restart`].
    pub fn kill(&mut self) -> Result<()> {
        if let Some(mut child) = self.child.take() {
            child.kill()?;
            child.wait()?;
        }
        Ok(())
    }

    /// Stops the process as a kubelet does. The process stays down until [`Member::restart`].
    pub(crate) fn terminate(&mut self) -> impl Future<Output = Result<()>> + use<> {
        let child = self.child.take();
        async move {
            let mut child = child.context("the process was killed")?;
            signal(child.id(), Signal::TERM)?;
            let deadline = Instant::now() + GRACE_PERIOD;
            while child.try_wait()?.is_none() {
                if Instant::now() > deadline {
                    child.kill()?;
                }
                sleep(EXIT_POLL_INTERVAL).await;
            }
            Ok(())
        }
    }

    /// Starts the process again after [`Member::kill`].
    pub fn restart(&mut self) -> Result<()> {
        let child = self.command.spawn();
        let program = self.command.get_program().display();
        self.child = Some(child.with_context(|| format!("failed to run {program}"))?);
        Ok(())
    }

    /// Restarts the process if it has exited by itself. Returns true if it was restarted.
    pub(crate) fn restart_if_exited(&mut self) -> Result<bool> {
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
        // If the kill fails, the kernel kills the process when the test exits.
        let _ = self.kill();
    }
}

/// Sends a signal to a process. A missing process is not an error, because a watchdog may already
/// have killed the process while it was frozen.
pub fn signal(pid: u32, signal: Signal) -> Result<()> {
    let pid = Pid::from_raw(pid.cast_signed()).context("invalid process ID")?;
    match kill_process(pid, signal) {
        Ok(()) | Err(Errno::SRCH) => Ok(()),
        Err(error) => Err(error).context("failed to send a signal"),
    }
}
