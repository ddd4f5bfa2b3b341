//! The namespaces that contain the test.

use std::{env, os::unix::process::CommandExt, process::Command};

use anyhow::{Context, Result};

/// Set in the environment of the process that runs inside the namespaces.
const INSIDE: &str = "TRILBY_CHAOS_SANDBOX";

/// Runs this program again as process 1 of new PID, mount and network namespaces, and returns
/// there. When it exits, the kernel removes every process, mount and interface of the test.
pub(crate) fn enter() -> Result<()> {
    if env::var_os(INSIDE).is_some() {
        return Ok(());
    }
    let mut unshare = Command::new("unshare");
    unshare.args(["--net", "--pid", "--fork", "--kill-child", "--mount-proc"]);
    unshare
        .arg(env::current_exe()?)
        .args(env::args_os().skip(1));
    Err(unshare.env(INSIDE, "").exec()).context("failed to run unshare")
}
