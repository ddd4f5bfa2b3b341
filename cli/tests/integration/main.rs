//! Integration tests of the `trilby` command.

#![expect(clippy::panic, clippy::unwrap_used, reason = "tests may panic")]

mod check;
mod planted;
#[cfg(target_os = "linux")]
mod scheduler;
