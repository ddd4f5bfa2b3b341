//! Describes the processes that a benchmark starts, and measures their startup time.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, ExitStatus},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use trilby_test_process::{CommandLine, Process, Signal};

use crate::poll;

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

impl Launch {
    /// Prepares the launch of a program outside Kubernetes. The program uses `directory` as its
    /// home and log directory.
    pub(crate) fn in_directory(program: &Path, directory: &Path, arguments: CommandLine) -> Self {
        let name = program.file_name().unwrap_or_default();
        Self {
            program: program.to_owned(),
            arguments: arguments.into_iter().collect(),
            environment: vec![
                ("HOME".into(), directory.display().to_string()),
                ("NAMESPACE".into(), "default".into()),
            ],
            log: directory.join(name).with_extension("log"),
        }
    }

    /// Starts the process with an empty log.
    pub(crate) fn start(&self) -> Result<Process> {
        fs::write(&self.log, "")
            .with_context(|| format!("failed to create {}", self.log.display()))?;
        let mut command = Command::new(&self.program);
        command.args(&self.arguments).env_clear();
        Process::start(command.envs(self.environment.clone()), &self.log)
    }

    /// Starts the process and waits until `/healthz` responds with status 200. Also returns the
    /// startup time.
    pub(crate) async fn start_healthy(&self, healthz: u16) -> Result<(Process, Duration)> {
        let started_at = Instant::now();
        let mut running = self.start()?;
        let condition = format!("{} is healthy", self.program.display());
        let probe = async || {
            running.check_alive()?;
            Ok(poll::is_healthy(healthz).await)
        };
        poll::until(&condition, POLL_INTERVAL, probe).await?;
        Ok((running, started_at.elapsed()))
    }
}

/// Sends SIGINT and returns the exit status. Fails if the process has exited before.
pub(crate) async fn stop(process: &mut Process) -> Result<ExitStatus> {
    process.check_alive()?;
    process.signal(Signal::INT)?;
    process.exited(poll::DEADLINE).await
}

/// Sends SIGINT and waits until the process exits. Fails unless it exits successfully.
pub(crate) async fn interrupt(mut process: Process) -> Result<()> {
    let status = stop(&mut process).await?;
    ensure!(
        status.success(),
        "failed to shut down cleanly ({status}):\n{}",
        process.log()
    );
    Ok(())
}
