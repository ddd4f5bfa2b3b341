//! Progress messages for the user.

use std::io::{self, Write};

/// Prints a progress message to standard error.
pub(crate) fn report(message: impl std::fmt::Display) {
    // Ignore a failed write, because there is nowhere left to report it.
    let _ = writeln!(io::stderr(), "trilby: {message}");
}
