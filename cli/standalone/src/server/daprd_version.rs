//! Detects the version of the daprd that is installed on this host.

use std::{process::Command, sync::mpsc, thread, time::Duration};

use trilby_model::Release;

const TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the output of `daprd --version`, or `None` if no daprd is in `PATH` or it does not respond.
pub(super) fn installed() -> Option<String> {
    let (sender, output) = mpsc::channel();
    thread::spawn(move || sender.send(Command::new("daprd").arg("--version").output()));
    let output = output.recv_timeout(TIMEOUT).ok()?.ok()?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// Returns true if this version of daprd can hold a lease from placement.
pub(super) fn supports_leases(version: &str) -> bool {
    Release::parse(version).is_some_and(Release::supports_leases)
}
