//! The runtime shared by all services: logging, health checks, metrics, signal handling, supervised
//! tasks and graceful shutdown.
//!
//! A service's `main` parses its flags and passes a start function to [`run`]. The start function
//! spawns supervised tasks through [`Process`], and returns once the service has started:
//!
//! ```text
//! main -> run -> start(Process) -> spawn(task) ...
//!          |                          |
//!          +-- on a signal, or if any task exits unexpectedly: drain, then exit
//! ```
//!
//! Every task is named and supervised. If a task exits or panics, the process logs the task's name
//! and shuts down. During shutdown, the process *drains*: it waits for its tasks to finish. A
//! deadline or a second signal ends the wait.

mod backoff;
mod captured_log;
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
mod os;
mod root;
mod run;
mod tasks;

pub use backoff::Backoff;
pub use captured_log::CapturedLog;
pub use clock::now;
pub use collector::ActiveWatch;
pub use file_watch::FileWatch;
pub use flags::Flags;
pub use health::{Health, Target};
pub use labels::LabelValues;
pub use log::{chain, reconcile_span};
pub use loop_monitor::{Iteration, LoopMonitor, monitored};
pub use os::{Signals, hostname, request_exit};
pub use root::{RootRefused, refuse_root};
pub use run::{Process, Service, cores, run, run_on, supervise};
pub use tasks::BoxError;
