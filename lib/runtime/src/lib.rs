//! The server shell: logs, health, metrics, signals, supervised tasks, and drain.
//!
//! A service's `main` parses its flags and hands a start function to [`run`]. That function
//! spawns supervised tasks through [`Process`] and returns when the service is started:
//!
//! ```text
//! main -> run -> start(Process) -> spawn(task) ...
//!          |                          |
//!          +-- signal, or the unexpected end of any task: drain, exit code
//! ```
//!
//! Nothing runs unwatched: every task has a name; the end or panic of any of them stops the
//! process and says which; the drain has a deadline; a second signal ends the wait.

mod backoff;
mod clock;
mod collector;
mod file_watch;
mod flags;
pub mod health;
mod labels;
mod log;
mod loop_monitor;
mod memory;
mod metrics;
mod root;
mod run;
mod tasks;

pub use backoff::Backoff;
pub use clock::now;
pub use collector::ActiveWatch;
pub use file_watch::FileWatch;
pub use flags::Flags;
pub use health::{Health, Target};
pub use labels::LabelValues;
pub use log::chain;
pub use loop_monitor::{Iteration, LoopMonitor, monitored};
pub use root::{RootRefused, refuse_root};
pub use run::{Process, Service, cores, run, run_on, supervise};
pub use tasks::BoxError;
