//! Operating system calls for Linux and macOS.

use std::{fs::Metadata, io, os::unix::fs::MetadataExt as _};

use rustix::process::{Pid, Resource, Rlimit, geteuid, getrlimit, kill_process, setrlimit};
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Returns the name of this host. In a pod, this is the pod's name.
pub fn hostname() -> String {
    let system = rustix::system::uname();
    system.nodename().to_string_lossy().into_owned()
}

/// Sends SIGTERM to a process. Returns false if the signal could not be sent.
pub fn request_exit(process: u32) -> bool {
    let process = i32::try_from(process).ok().and_then(Pid::from_raw);
    process.is_some_and(|process| kill_process(process, rustix::process::Signal::TERM).is_ok())
}

/// Returns true if the effective UID is 0.
pub(crate) fn is_root() -> bool {
    geteuid().is_root()
}

/// Returns the device and inode of a file, which change when the file is replaced.
pub(crate) fn file_id(file: &Metadata) -> (u64, u64) {
    (file.dev(), file.ino())
}

/// Raises the soft limit on open files to the hard limit. Container runtimes often set a low soft
/// limit, which would reduce the number of connections that each port can hold.
pub(crate) fn raise_open_files() {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        current: limit.maximum,
        ..limit
    };
    if let Err(error) = setrlimit(Resource::Nofile, raised) {
        tracing::debug!(%error, "failed to raise the limit on open files");
    }
}

/// A combined stream of SIGINT and SIGTERM.
#[derive(Debug)]
pub struct Signals {
    interrupt: Signal,
    terminate: Signal,
}

// === impl Signals ===

impl Signals {
    /// Installs the signal handlers.
    ///
    /// # Errors
    /// Fails if the operating system rejects a handler.
    pub fn new() -> io::Result<Self> {
        Ok(Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
        })
    }

    /// Waits for the next signal.
    pub async fn next(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
    }
}
