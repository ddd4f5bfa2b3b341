//! Finds, starts and stops the etcd binary.

use std::{
    env, io,
    path::PathBuf,
    process::{ExitStatus, Stdio},
    time::Duration,
};

use rustix::process::{Pid, Signal, kill_process};
use tokio::{
    process::{Child, Command},
    time::timeout,
};

use super::launcher;

/// Paths to try if the etcd binary is not in the scheduler's own directory. `PATH` is not used
/// because it may be unset. The `trilby-etcd` package installs etcd at the first path.
const PATHS: [&str; 3] = [
    "/usr/lib/trilby/etcd",
    "/usr/local/bin/etcd",
    "/usr/bin/etcd",
];
/// How long etcd may take to exit after SIGTERM before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// The etcd binary was not found.
#[derive(Debug, thiserror::Error)]
#[error(
    "failed to find the etcd binary next to {own} or at {PATHS:?}; install the trilby-etcd package"
)]
pub(crate) struct Missing {
    /// The path of the scheduler's binary.
    own: String,
}

/// The etcd binary and the arguments for this replica's member.
#[derive(Debug)]
pub(crate) struct Program {
    path: PathBuf,
    arguments: Vec<String>,
}

// === impl Program ===

impl Program {
    pub(crate) fn find(arguments: Vec<String>) -> Result<Self, Missing> {
        let own = env::current_exe().unwrap_or_default();
        let beside = own.with_file_name("etcd");
        let mut known = [beside].into_iter().chain(PATHS.map(PathBuf::from));
        let path = known.find(|path| path.is_file()).ok_or_else(|| Missing {
            own: own.display().to_string(),
        })?;
        Ok(Self { path, arguments })
    }

    /// Starts etcd with a pipe for its log. The flags in `overrides` take precedence, because etcd
    /// uses the last value of a repeated flag.
    pub(crate) fn start(&self, overrides: impl IntoIterator<Item = String>) -> io::Result<Child> {
        let mut command = Command::from(launcher::command(&self.path));
        command
            .args(&self.arguments)
            .args(overrides)
            // etcd would read environment variables as flags.
            .env_clear()
            // By default the heap grows to twice the live data, which includes the Raft log.
            .env("GOGC", "30")
            .env("GOMAXPROCS", half_of_cores().to_string())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .kill_on_drop(true);
        command.spawn()
    }
}

/// Returns half the number of CPU cores. etcd and the scheduler each use this many cores.
///
/// The two processes share one container. If each used all cores, much of their CPU time would go
/// into waking idle threads (docs/adr/0018).
pub(crate) fn half_of_cores() -> usize {
    trilby_runtime::cores().div_ceil(2)
}

/// Sends SIGTERM so that etcd shuts down gracefully, and kills it after [`STOP_TIMEOUT`].
pub(crate) async fn stop(mut child: Child) -> io::Result<ExitStatus> {
    let id = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
    if let Some(id) = id {
        kill_process(id, Signal::TERM)?;
    }
    if let Ok(exit) = timeout(STOP_TIMEOUT, child.wait()).await {
        return exit;
    }
    tracing::warn!("etcd did not exit in time; killing it");
    child.kill().await?;
    child.wait().await
}
