//! The exit codes of the commands.

use std::io::{self, ErrorKind};

use anyhow::Result;

/// Exit code for a command that failed to run or to read its input.
pub const EXIT_ERROR: u8 = 2;

/// Returns exit code 0 if the output was written successfully. A broken pipe counts as success,
/// because a reader such as `head` may exit early.
///
/// # Errors
/// Fails if the write failed with any error other than a broken pipe.
pub fn ignore_closed_pipe(written: io::Result<()>) -> Result<u8> {
    match written {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(error.into()),
        _ => Ok(0),
    }
}
