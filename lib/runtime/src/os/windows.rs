//! Operating system calls for Windows.

use std::{env, fs::Metadata, io};

use tokio::signal::windows::{CtrlC, ctrl_c};

/// Returns the name of this host.
pub fn hostname() -> String {
    env::var("COMPUTERNAME").unwrap_or_default()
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
pub(crate) struct Signals(CtrlC);

// === impl Signals ===

impl Signals {
    pub(crate) fn new() -> io::Result<Self> {
        ctrl_c().map(Self)
    }

    pub(crate) async fn next(&mut self) {
        self.0.recv().await;
    }
}
