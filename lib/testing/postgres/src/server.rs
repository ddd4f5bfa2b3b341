//! A server process that does not outlive the test.

use std::{
    fs,
    os::unix::process::CommandExt,
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

use anyhow::Result;
use trilby_test_process::{Process, Signal, signal as send, until, usage};

/// Maximum time for a start or a stop. Long enough for a crash recovery on a loaded host.
pub(crate) const TIMEOUT: Duration = Duration::from_mins(2);
/// Waits until its input closes, which happens however the test exits, and then kills the server.
/// A parent death signal would not do, because it is sent when the starting thread exits.
const WATCHDOG: &str = "read -r _; kill -KILL $(cat /proc/$0/task/$0/children) $0";

/// A running server. Dropping this value kills the server and its child processes.
#[derive(Debug)]
pub(crate) struct Server {
    process: Process,
    watchdog: Process,
}

impl Server {
    /// Starts a server that appends to `log`, and waits until `is_ready` returns true.
    pub(crate) fn start(
        mut command: Command,
        log: &Path,
        is_ready: impl Fn() -> bool,
    ) -> Result<Self> {
        let process = Process::start(&mut command, log)?;
        let mut watchdog = Command::new("sh");
        watchdog.args(["-c", WATCHDOG, &process.pid().to_string()]);
        watchdog.stdin(Stdio::piped()).process_group(0);
        watchdog.stdout(Stdio::null()).stderr(Stdio::null());
        let mut server = Self {
            process,
            watchdog: Process::spawn(&mut watchdog)?,
        };
        until("the database server is ready", TIMEOUT, || {
            server.process.check_alive()?;
            Ok(is_ready().then_some(()))
        })?;
        Ok(server)
    }

    pub(crate) fn pid(&self) -> u32 {
        self.process.pid()
    }

    /// Sends a signal to the server and all its child processes, and returns their IDs.
    pub(crate) fn signal_all(&self, signal: Signal) -> Result<Vec<u32>> {
        // The server must not start another process after its children were listed.
        send(self.pid(), Signal::STOP)?;
        let family = usage::family(self.pid())?;
        family.iter().try_for_each(|&pid| send(pid, signal))?;
        Ok(family)
    }

    /// Sends a signal that shuts the server down, and waits until the server has exited.
    pub(crate) fn shut_down(mut self, signal: Signal) -> Result<()> {
        self.signal_all(Signal::CONT)?;
        send(self.pid(), signal)?;
        self.process.wait(TIMEOUT).map(drop)
    }

    /// Kills all processes and waits until they have exited. PostgreSQL refuses to start while a
    /// process of the previous server is attached to its shared memory.
    fn kill(&mut self) -> Result<()> {
        if self.process.exit_status()?.is_some() {
            return Ok(());
        }
        let family = self.signal_all(Signal::KILL)?;
        self.process.kill()?;
        // A process without memory has no executable, even before its parent collects it.
        let has_exited = |pid: &u32| fs::read_link(format!("/proc/{pid}/exe")).is_err();
        until("the database processes have exited", TIMEOUT, || {
            Ok(family.iter().all(has_exited).then_some(()))
        })
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // These calls only fail if a process has already exited.
        let _ = self.watchdog.kill();
        let _ = self.kill();
    }
}
