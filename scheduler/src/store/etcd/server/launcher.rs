//! Starts etcd so that it is killed when the scheduler exits.
//!
//! If etcd outlived a killed scheduler, the next scheduler could not use etcd's ports and data
//! directory. The kernel can kill a child process when its parent exits, but the child itself must
//! request this. The scheduler therefore runs its own binary as a launcher, which sets the
//! parent-death signal and then executes etcd.

use std::{
    ffi::OsString,
    io,
    os::unix::process::CommandExt,
    path::Path,
    process::{self, Command},
};

use rustix::process::{Signal, getppid, set_parent_process_death_signal};

/// The first command-line argument, which makes the scheduler binary act as etcd's launcher. The
/// remaining arguments are the parent's process ID, the path of etcd and etcd's arguments.
const LAUNCH: &str = "launch-etcd";

/// Returns a command that runs `program`. The kernel kills the program when this process exits.
pub(super) fn command(program: &Path) -> Command {
    let mut command = Command::new("/proc/self/exe");
    command
        .arg(LAUNCH)
        .arg(process::id().to_string())
        .arg(program);
    command
}

/// Replaces this process with etcd if `args` is a launcher command line. `args` excludes the
/// program name.
///
/// Returns `None` for any other command line, or the error if etcd cannot be executed.
pub fn launch(mut args: impl Iterator<Item = OsString>) -> Option<io::Error> {
    let first = args.next()?;
    let parent = args.next()?;
    let program = args.next()?;
    (first == LAUNCH).then(|| {
        let died = || io::Error::other("the scheduler exited before etcd started");
        if let Err(error) = set_parent_process_death_signal(Some(Signal::KILL)) {
            return error.into();
        }
        let current_parent = getppid().map(|id| id.as_raw_nonzero().to_string());
        if current_parent.is_none_or(|current_parent| parent != *current_parent) {
            return died();
        }
        Command::new(program).args(args).exec()
    })
}
