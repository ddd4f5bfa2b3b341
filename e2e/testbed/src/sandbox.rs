//! Isolates the test in its own Linux namespaces.

use std::{env, os::unix::process::CommandExt, process::Command};

use anyhow::{Context, Result};

/// The environment variable that marks a process as already running inside the namespaces.
const SANDBOX_ENV: &str = "TRILBY_CHAOS_SANDBOX";

/// Re-executes this program as process 1 of new PID, mount and network namespaces. Returns `Ok`
/// only in the re-executed process. When that process exits, the kernel removes every process,
/// mount and interface of the test.
pub(crate) fn enter() -> Result<()> {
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
