//! Child processes that do not outlive the value that owns them.

use std::{
    fs::{self, File},
    mem,
    path::{Path, PathBuf},
    process::{Child, ChildStdin, ChildStdout, Command, ExitStatus, Stdio},
    time::Duration,
};

use anyhow::{Context, Result, bail};
use rustix::{
    io::Errno,
    process::{Pid, Signal, kill_process},
};
use trilby_packaging::command::tail;

use crate::wait::Wait;

/// Number of log lines that an error includes when a process exits.
const LAST_LINES: usize = 8;
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A child process. Dropping this value kills the process, and waits until it has exited.
#[derive(Debug)]
pub struct Process {
    child: Child,
    program: String,
    log: Option<PathBuf>,
}

impl Process {
    /// Starts a process that has no input, and that appends its output to the file `log`.
    pub fn start(command: &mut Command, log: &Path) -> Result<Self> {
        let file = File::options().create(true).append(true).open(log);
        let file = file.with_context(|| format!("failed to create {}", log.display()))?;
        command.stdin(Stdio::null());
        let mut process = Self::spawn(command.stdout(file.try_clone()?).stderr(file))?;
        process.log = Some(log.to_owned());
        Ok(process)
    }

    /// Starts a process with the input and the output that `command` specifies.
    pub fn spawn(command: &mut Command) -> Result<Self> {
        let program = command.get_program().display().to_string();
        let child = command.spawn();
        Ok(Self {
            child: child.with_context(|| format!("failed to start {program}"))?,
            program,
            log: None,
        })
    }

    /// Lets the process outlive this value and the current program.
    pub fn detach(self) {
        mem::forget(self);
    }

    /// Returns the process ID.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Returns the input of a process that was started with a pipe.
    pub fn stdin(&mut self) -> Result<&mut ChildStdin> {
        let pipe = self.child.stdin.as_mut();
        pipe.with_context(|| format!("the input of {} is not a pipe", self.program))
    }

    /// Takes the output of a process that was started with a pipe.
    pub fn take_stdout(&mut self) -> Result<ChildStdout> {
        let pipe = self.child.stdout.take();
        pipe.with_context(|| format!("the output of {} is not a pipe", self.program))
    }

    /// Returns the content of the log file, or an empty string if the process has no log file.
    pub fn log(&self) -> String {
        let bytes = self.log.as_ref().and_then(|log| fs::read(log).ok());
        String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned()
    }

    /// Returns the exit status, or `None` while the process runs.
    pub fn exit_status(&mut self) -> Result<Option<ExitStatus>> {
        Ok(self.child.try_wait()?)
    }

    /// Fails if the process has exited. The error includes the last lines of the log.
    pub fn check_alive(&mut self) -> Result<()> {
        let Some(status) = self.exit_status()? else {
            return Ok(());
        };
        let problem = format!("{} exited unexpectedly ({status})", self.program);
        let Some(log) = &self.log else {
            bail!(problem);
        };
        let last = tail(&self.log(), LAST_LINES);
        bail!("{problem}; last lines of {}:\n{last}", log.display())
    }

    /// Sends a signal to the process.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        kill_process(Pid::from_child(&self.child), signal)
            .with_context(|| format!("failed to send {signal:?} to {}", self.program))
    }

    /// Sends SIGKILL, and waits until the process has exited. Succeeds if it has already exited.
    pub fn kill(&mut self) -> Result<()> {
        self.child.kill()?;
        self.child.wait()?;
        Ok(())
    }

    /// Blocks until the process has exited, but at most for `timeout`.
    pub fn wait(&mut self, timeout: Duration) -> Result<ExitStatus> {
        let condition = format!("{} exits", self.program);
        let wait = Wait::new(&condition, timeout).every(EXIT_POLL_INTERVAL);
        wait.until(|| self.exit_status())
    }

    /// Like [`Self::wait`], but does not block the thread.
    pub async fn exited(&mut self, timeout: Duration) -> Result<ExitStatus> {
        let condition = format!("{} exits", self.program);
        let wait = Wait::new(&condition, timeout).every(EXIT_POLL_INTERVAL);
        wait.poll(async || self.exit_status()).await
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if let Err(error) = self.kill() {
            eprintln!("failed to kill {}: {error}", self.program);
        }
    }
}

/// Sends a signal to any process. A missing process is not an error, because the caller cannot
/// prevent the process from exiting.
pub fn signal(pid: u32, signal: Signal) -> Result<()> {
    let pid = Pid::from_raw(pid.cast_signed()).context("invalid process ID")?;
    match kill_process(pid, signal) {
        Ok(()) | Err(Errno::SRCH) => Ok(()),
        Err(error) => Err(error).context("failed to send a signal"),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;

    use super::*;

    const TIMEOUT: Duration = Duration::from_mins(1);

    fn shell(script: &str, folder: &tempfile::TempDir) -> Process {
        let mut shell = Command::new("/bin/sh");
        Process::start(shell.args(["-c", script]), &folder.path().join("log")).unwrap()
    }

    #[test]
    fn unexpected_exit_reports_last_log_lines() {
        let folder = tempfile::tempdir().unwrap();
        shell("echo earlier", &folder).wait(TIMEOUT).unwrap();
        let mut process = shell("echo why >&2; exit 3", &folder);
        process.wait(TIMEOUT).unwrap();
        let text = process.check_alive().unwrap_err().to_string();
        assert!(
            text.contains("exited unexpectedly (exit status: 3)"),
            "{text}"
        );
        assert!(text.ends_with(":\nearlier\nwhy"), "{text}");
    }

    #[test]
    fn wait_fails_until_the_process_exits() {
        let folder = tempfile::tempdir().unwrap();
        let mut process = shell("exec sleep 60", &folder);
        process.wait(Duration::ZERO).unwrap_err();
        process.check_alive().unwrap();
        process.signal(Signal::TERM).unwrap();
        let status = process.wait(TIMEOUT).unwrap();
        assert_eq!(status.signal(), Some(Signal::TERM.as_raw()));
    }

    #[test]
    fn drop_kills_the_process() {
        let folder = tempfile::tempdir().unwrap();
        let process = shell("exec sleep 60", &folder);
        let entry = PathBuf::from(format!("/proc/{}", process.pid()));
        assert!(entry.exists());
        drop(process);
        assert!(!entry.exists());
    }
}
