//! Isolates the test in its own Linux namespaces.

use std::{
    env,
    os::unix::process::CommandExt,
    process::{Command, ExitCode},
};

use anyhow::{Context, Result, bail};
use tokio::signal::unix::{SignalKind, signal};

use crate::network;

/// The environment variable that marks a process as already running inside the namespaces.
const SANDBOX_ENV: &str = "TRILBY_TESTBED_SANDBOX";

/// Runs `test` in new PID, mount and network namespaces, and prints whether it passed. The program
/// starts again from its beginning inside the namespaces.
pub async fn sandboxed(test: impl Future<Output = Result<bool>>) -> Result<ExitCode> {
    enter()?;
    network::create_router()?;
    // Process 1 of a PID namespace ignores signals for which it has no handler.
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let passed = tokio::select! {
        passed = test => passed?,
        _ = interrupt.recv() => bail!("interrupted"),
        _ = terminate.recv() => bail!("terminated"),
    };
    println!("{}", if passed { "PASSED" } else { "FAILED" });
    Ok(ExitCode::from(u8::from(!passed)))
}

/// Re-executes this program as process 1 of new PID, mount and network namespaces. Returns `Ok`
/// only in the re-executed process. When that process exits, the kernel removes every process,
/// mount and interface of the test.
fn enter() -> Result<()> {
    if env::var_os(SANDBOX_ENV).is_some() {
        return Ok(());
    }
    let mut unshare = Command::new("unshare");
    unshare.args(["--net", "--pid", "--fork", "--kill-child", "--mount-proc"]);
    unshare
        .arg(env::current_exe()?)
        .args(env::args_os().skip(1));
    Err(unshare.env(SANDBOX_ENV, "").exec()).context("failed to run unshare")
}
