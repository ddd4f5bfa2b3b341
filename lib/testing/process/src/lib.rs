//! Starts, polls and measures the processes of tests and benchmarks.
//!
//! A test builds a [`CommandLine`] with [`free_ports`], starts a [`Process`], and uses a [`Wait`]
//! until the process responds. None of these needs root.

#![expect(
    clippy::missing_errors_doc,
    reason = "any error fails the test, so callers do not distinguish errors"
)]

mod command_line;
pub mod http2;
mod leader_terms;
pub mod parallel;
mod ports;
mod process;
mod programs;
pub mod summary;
pub mod usage;
mod wait;

pub use command_line::{CommandLine, injector_environment};
pub use leader_terms::LeaderTerms;
pub use ports::free_ports;
pub use process::{Process, signal};
pub use programs::{PROGRAMS_VARIABLE, program, programs_folder};
pub use rustix::process::Signal;
pub use trilby_packaging::command::{output, stream_stderr};
pub use wait::{Wait, until};
