//! The placement service, which maps actor types to the sidecars that host them.
//!
//! ```text
//!  sidecar ── HTTP/2 ── [rpc] ── [stream_body] ── [session] ──► [namespaces] ──► [namespace]
//!     ▲                              │              reads,        finds the        a task with
//!     └──────── frames ──────────────┘              authorizes    namespace        the core's state
//!                  ▲                                                                   │
//!                  └────────────────────── [send_queue]: an outbox for each stream ◄───┘
//! ```
//!
//! Each namespace has a task that writes to the outboxes of its streams and never waits for a
//! stream. A sidecar that stops reading cannot block that task.
//!
//! This crate is the *shell*, which performs all I/O. The placement logic is in the *core*,
//! `trilby-placement-core`.

mod actor_types;
mod election;
mod events;
mod flags;
mod frame_cache;
mod held_hosts;
mod leader_lease;
mod leadership;
mod metrics;
mod namespace;
mod namespaces;
mod own_address;
mod pods;
mod replicas;
mod role;
mod rpc;
mod security;
mod send_queue;
mod server;
mod session;
mod shared;
mod start;
mod state;
mod stream_body;
mod table_log;
mod wire;

pub use flags::{Flags, InvalidFlag, Keepalive, Mode, RetiredFlags};
pub use leader_lease::LeaderLease;
pub use leadership::LeadershipError;
pub use metrics::Gauges;
pub use namespaces::{Namespaces, Supervisor};
pub use own_address::OwnAddressError;
pub use replicas::ReplicasError;
pub use role::Role;
pub use rpc::Rpc;
pub use security::SecurityError;
pub use server::{ServerError, listen, serve};
pub use session::Sessions;
pub use shared::Config;
pub use start::{Placement, StartError};
pub use state::{TrustedCallers, routes};

/// Runs placement with the command line of this process, until it receives a shutdown signal.
pub fn run() -> std::process::ExitCode {
    let placement = Placement::new(trilby_config::args::parse::<Flags>());
    trilby_runtime::run(placement.service(), |process| placement.start(process))
}
