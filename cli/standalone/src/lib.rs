//! The control plane without Kubernetes: placement, scheduler and sentry in one process.
//!
//! ```text
//! trilby dev ----> [dev] ----+
//! trilby server -> [server] -+-> [command_lines] --> [control_plane] --> placement, scheduler, sentry
//! ```
//!
//! Whoever answers at the ports that the `dapr` command and daprd know by default is the control plane to
//! them. Each part gets a command line, as if it were a program of its own; they share logs, health,
//! metrics and their end (docs/adr/0013).

mod command_lines;
mod control_plane;
pub mod dev;
mod join;
mod peer_settings;
mod peers;
mod private;
mod probe;
pub mod server;
pub mod status;
mod systemd;
mod tokens;

use std::{path::Path, process::ExitCode};

pub use trilby_scheduler::launch;

/// The service that the program is if it has that name, such as by a link: alone, and with Dapr's flags.
pub fn service_named(program: &Path) -> Option<fn() -> ExitCode> {
    match program.file_name()?.to_str()? {
        "placement" => Some(trilby_placement::run),
        "scheduler" => Some(trilby_scheduler::run),
        "sentry" => Some(trilby_sentry::run),
        _ => None,
    }
}
