//! Self-hosted Dapr control plane that runs placement, scheduler and sentry in one process.
//!
//! ```text
//! trilby dev ----> [dev] ----+
//! trilby server -> [server] -+-> [command_lines] --> [control_plane] --> placement, scheduler, sentry
//! ```
//!
//! The services listen on the ports that the `dapr` CLI and daprd expect by default, so these
//! programs need no extra configuration. Each service is configured through its own command line,
//! as if it were a separate program. The services share logging, health checks, metrics and
//! shutdown (docs/adr/0013).

mod app_host;
mod command_lines;
mod control_plane;
pub mod dev;
mod exchange;
#[cfg(test)]
mod frozen;
mod job_store;
mod join;
mod peer_settings;
mod peers;
mod private;
mod probe;
mod revocations;
pub mod server;
mod status;
mod systemd;
#[cfg(test)]
mod testing;
mod tokens;

use std::{path::Path, process::ExitCode};

pub use trilby_scheduler::launch;

/// Returns the entry point of the service that the executable is named after, if any. For example,
/// a symbolic link can give the executable such a name. The service then runs alone and accepts
/// Dapr's flags.
pub fn service_named(program: &Path) -> Option<fn() -> ExitCode> {
    match program.file_name()?.to_str()? {
        "placement" => Some(trilby_placement::run),
        "scheduler" => Some(trilby_scheduler::run),
        "sentry" => Some(trilby_sentry::run),
        _ => None,
    }
}
