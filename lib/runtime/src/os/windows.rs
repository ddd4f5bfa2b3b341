//! Operating system calls for Windows.

use std::{env, fs::Metadata, io};

use tokio::signal::windows::{CtrlC, ctrl_c};

/// Returns the name of this host.
pub fn hostname() -> String {
    env::var("COMPUTERNAME").unwrap_or_default()
}

/// Returns false, because Windows has no signal that asks a process to exit.
pub fn request_exit(_process: u32) -> bool {
    false
}

/// Returns false, because Windows has no UID 0.
pub(crate) fn is_root() -> bool {
    false
}

/// Returns a constant in place of the file ID, which stable Rust does not expose on Windows.
/// Callers can still detect changes, because they also compare the size and the modification time.
pub(crate) fn file_id(_: &Metadata) -> (u64, u64) {
    (0, 0)
}

/// Does nothing, because Windows has no soft limit on open sockets.
pub(crate) fn raise_open_files() {}

/// A stream of Ctrl-C events.
#[derive(Debug)]
pub struct Signals(CtrlC);

// === impl Signals ===

impl Signals {
    /// Installs the signal handlers.
    ///
    /// # Errors
    /// Fails if the operating system rejects a handler.
    pub fn new() -> io::Result<Self> {
        ctrl_c().map(Self)
    }

    /// Waits for the next signal.
    pub async fn next(&mut self) {
        self.0.recv().await;
    }
}
