//! A server process that does not outlive the test.

use std::{
    fs::{self, File},
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::Duration,
};

use anyhow::{Context, Result, bail};
use rustix::{
    io::Errno,
    process::{Pid, Signal, kill_process},
};
use trilby_packaging::command::tail;

use trilby_test_process::{until, usage};

/// Maximum time for a start or a stop. Long enough for a crash recovery on a loaded host.
pub(crate) const TIMEOUT: Duration = Duration::from_mins(2);
/// Number of log lines that an error includes when the server exits.
const LAST_LINES: usize = 8;
/// Waits until its input closes, which happens however the test exits, and then kills the server.
/// A parent death signal would not do, because it is sent when the starting thread exits.
const WATCHDOG: &str = "read -r _; kill -KILL $(cat /proc/$0/task/$0/children) $0";

/// A running server. Dropping this value kills the server and its child processes.
#[derive(Debug)]
pub(crate) struct Server {
    child: Child,
    watchdog: Child,
    log: PathBuf,
}

impl Server {
    /// Starts a server that appends to `log`, and waits until `is_ready` returns true.
    pub(crate) fn start(
        mut command: Command,
        log: &Path,
        is_ready: impl Fn() -> bool,
    ) -> Result<Self> {
        let file = File::options().create(true).append(true).open(log)?;
        command.stdin(Stdio::null());
        command.stdout(file.try_clone()?).stderr(file);
        let child = command.spawn().context("failed to start the server")?;
        let mut watchdog = Command::new("sh");
        watchdog.args(["-c", WATCHDOG, &child.id().to_string()]);
        watchdog.stdin(Stdio::piped()).process_group(0);
        watchdog.stdout(Stdio::null()).stderr(Stdio::null());
        let mut server = Self {
            child,
            watchdog: watchdog.spawn()?,
            log: log.to_owned(),
        };
        until("the database server is ready", TIMEOUT, || {
            server.check_alive()?;
            Ok(is_ready().then_some(()))
        })?;
        Ok(server)
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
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
        until("the database server has exited", TIMEOUT, || {
            Ok(self.child.try_wait()?)
        })
        .map(drop)
    }

    fn check_alive(&mut self) -> Result<()> {
        let Some(status) = self.child.try_wait()? else {
            return Ok(());
        };
        let log = fs::read_to_string(&self.log).unwrap_or_default();
        let last = tail(&log, LAST_LINES);
        bail!("the database server exited unexpectedly ({status}):\n{last}")
    }

    /// Kills all processes and waits until they have exited. PostgreSQL refuses to start while a
    /// process of the previous server is attached to its shared memory.
    fn kill(&mut self) -> Result<()> {
        if self.child.try_wait()?.is_some() {
            return Ok(());
        }
        let family = self.signal_all(Signal::KILL)?;
        self.child.wait()?;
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
        let _ = self.watchdog.wait();
        let _ = self.kill();
    }
}

fn send(pid: u32, signal: Signal) -> Result<()> {
    let pid = Pid::from_raw(pid.cast_signed()).context("invalid process ID")?;
    match kill_process(pid, signal) {
        Ok(()) | Err(Errno::SRCH) => Ok(()),
        Err(error) => Err(error).context("failed to send a signal"),
    }
}
