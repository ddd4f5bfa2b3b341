//! Integration tests of Trilby's binaries, charts and packages.

#![expect(clippy::panic, clippy::unwrap_used, reason = "tests may panic")]

mod chart;
mod cluster;
mod dev;
mod process;
mod tools;
