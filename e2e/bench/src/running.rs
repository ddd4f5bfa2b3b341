//! Child processes that are killed when the value that owns them is dropped.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};

use crate::poll;

/// Number of log lines to include in the error when a process exits unexpectedly.
const LOG_TAIL_LINES: usize = 8;
/// How often the state of a process is checked. This interval is also the resolution of startup
/// time measurements.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Describes how to start a process: its program, arguments, environment and log file.
#[derive(Debug)]
pub(crate) struct Launch {
    pub(crate) program: PathBuf,
    pub(crate) arguments: Vec<String>,
    /// The complete environment of the process. If a name occurs twice, the later value wins.
    pub(crate) environment: Vec<(String, String)>,
    pub(crate) log: PathBuf,
}

/// A running child process. It is killed when this value is dropped.
#[derive(Debug)]
pub(crate) struct Running {
    child: Child,
    log: PathBuf,
    name: String,
}

// === impl Launch ===

impl Launch {
    /// Prepares the launch of a program outside Kubernetes. The program uses `directory` as its
    /// home and log directory. `arguments` is a whitespace-separated list.
    pub(crate) fn in_directory(program: &Path, directory: &Path, arguments: &str) -> Self {
        let name = program.file_name().unwrap_or_default();
        Self {
            program: program.to_owned(),
            arguments: arguments.split_whitespace().map(str::to_owned).collect(),
            environment: vec![
                ("HOME".into(), directory.display().to_string()),
                ("NAMESPACE".into(), "default".into()),
            ],
            log: directory.join(name).with_extension("log"),
        }
    }

    pub(crate) fn start(&self) -> Result<Running> {
        let name = self.program.display().to_string();
        let log = File::create(&self.log)
            .with_context(|| format!("failed to create the log file of {name}"))?;
        let mut command = Command::new(&self.program);
        command.args(&self.arguments).env_clear();
        command.envs(self.environment.clone());
        command.stdin(Stdio::null());
        command.stdout(log.try_clone()?).stderr(log);
        let child = command
            .spawn()
            .with_context(|| format!("failed to start {name}"))?;
        Ok(Running {
            child,
            log: self.log.clone(),
            name,
        })
    }

    /// Starts the process and waits until `/healthz` responds with status 200. Also returns the
    /// startup time.
    pub(crate) async fn start_healthy(&self, healthz: u16) -> Result<(Running, Duration)> {
        let started_at = Instant::now();
        let mut running = self.start()?;
        let condition = format!("{} is healthy", running.name);
        let probe = async || {
            running.alive()?;
            Ok(poll::is_healthy(healthz).await)
        };
        poll::until(&condition, POLL_INTERVAL, probe).await?;
        Ok((running, started_at.elapsed()))
    }
}

// === impl Running ===

impl Running {
    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Fails if the process has exited. The error includes the last lines of its log.
    pub(crate) fn alive(&mut self) -> Result<()> {
        let Some(status) = self.child.try_wait()? else {
            return Ok(());
        };
        let log = fs::read_to_string(&self.log).unwrap_or_default();
        let lines: Vec<&str> = log.lines().collect();
        let last = lines[lines.len().saturating_sub(LOG_TAIL_LINES)..].join("\n");
        bail!("{} exited unexpectedly ({status}):\n{last}", self.name)
    }

    /// Sends SIGINT and waits until the process exits. Fails unless it exits successfully.
    pub(crate) async fn interrupt(mut self) -> Result<()> {
        self.alive()?;
        let pid = Pid::from_child(&self.child);
        kill_process(pid, Signal::INT)
            .with_context(|| format!("failed to send SIGINT to {}", self.name))?;
        let condition = format!("{} exits", self.name);
        let has_exited = async || Ok(self.child.try_wait()?.is_some());
        poll::until(&condition, POLL_INTERVAL, has_exited).await?;
        let status = self.child.wait()?;
        ensure!(
            status.success(),
            "{} failed to shut down cleanly ({status})",
            self.name
        );
        Ok(())
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // Both calls fail only if the process has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str, folder: &tempfile::TempDir) -> Running {
        let launch = Launch {
            program: "/bin/sh".into(),
            arguments: vec!["-c".into(), script.into()],
            environment: vec![("WORD".into(), "why".into())],
            log: folder.path().join("log"),
        };
        launch.start().unwrap()
    }

    #[tokio::test]
    async fn unexpected_exit_reports_last_log_lines() {
        let folder = tempfile::tempdir().unwrap();
        let mut running = shell("echo $WORD; exit 3", &folder);
        let has_exited = async || running.alive().map(|()| false);
        let error = poll::until("the process exits", POLL_INTERVAL, has_exited)
            .await
            .unwrap_err();
        let text = error.to_string();
        assert!(
            text.ends_with("exited unexpectedly (exit status: 3):\nwhy"),
            "{text}"
        );
    }

    #[tokio::test]
    async fn drop_kills_the_process() {
        let folder = tempfile::tempdir().unwrap();
        let running = shell("exec sleep 60", &folder);
        let process = PathBuf::from(format!("/proc/{}", running.pid()));
        assert!(process.exists());
        drop(running);
        assert!(!process.exists());
    }
}
