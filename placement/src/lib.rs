//! Placement: maps actor types to the sidecars that host them.
//!
//! ```text
//!  sidecar ── HTTP/2 ── [rpc] ── [stream_body] ── [session] ──► [namespaces] ──► [namespace]
//!     ▲                              │              reads,        finds the        a task with
//!     └──────── frames ──────────────┘              authorises    namespace        the core's state
//!                  ▲                                                                   │
//!                  └────────────────────── [send_queue]: an outbox for each stream ◄───┘
//! ```
//!
//! A namespace's task writes into outboxes and never waits for a stream, so a sidecar that does
//! not read delays no other. The rules are in `placement-core`.

mod actor_types;
mod election;
mod events;
mod flags;
mod held_hosts;
mod leader_lease;
mod leadership;
mod metrics;
mod namespace;
mod namespaces;
mod own_address;
mod pods;
mod replicas;
mod rpc;
mod security;
mod send_queue;
mod server;
mod session;
mod shared;
mod start;
mod state;
mod stream_body;
mod wire;

pub use election::Role;
pub use flags::{Flags, InvalidFlag, Keepalive, Mode, Retired};
pub use leader_lease::LeaderLease;
pub use leadership::LeadershipError;
pub use metrics::Gauges;
pub use namespaces::{Namespaces, Supervisor};
pub use own_address::OwnAddressError;
pub use replicas::ReplicasError;
pub use rpc::Rpc;
pub use security::SecurityError;
pub use server::{ServerError, listen, serve};
pub use session::Sessions;
pub use shared::Config;
pub use start::{Placement, StartError};
pub use state::{Trusted, routes};

/// Runs the service with the command line of this process, until it is asked to end.
pub fn run() -> std::process::ExitCode {
    let placement = Placement::new(trilby_config::args::parse::<Flags>());
    trilby_runtime::run(placement.service(), |process| placement.start(process))
}
