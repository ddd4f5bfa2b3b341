//! Starts, polls and measures the processes of tests and benchmarks.

pub mod parallel;
mod ports;
pub mod trend;
pub mod usage;
mod wait;

pub use ports::free_ports;
pub use trilby_packaging::command::{output, stream_stderr};
pub use wait::until;
