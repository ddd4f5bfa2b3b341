//! The scheduler service, which stores jobs and actor reminders and delivers them to sidecars when
//! they are due.
//!
//! ```text
//!  sidecar ── RPCs ──► [api] ─────── schedule, delete ─────────────────► [store] ◄──► [admin]
//!     ▲                 │ ▲                                              ▲  │  │    backups and
//!     │            acks │ │ due jobs                [writer] ── batches ─┘  │  │    restores
//!     │                 ▼ │                          ▲ progress             │  │
//!     │           [dispatcher]: the core's state ────┘                      │  │
//!     │                 ▲                                                   │  │
//!     │                 └──── this replica's partition, and its jobs ───────┘  │
//!     └─────────────────────── the addresses of the replicas ──────────────────┘
//! ```
//!
//! The scheduling logic is in `trilby-scheduler-core`; this crate does the I/O. The dispatcher
//! learns about jobs only from the store. If the jobs are partitioned, it therefore does not matter
//! which replica a sidecar calls, or whether a client writes to the store directly. If one leader
//! owns all jobs, sidecars call only the leader.

mod address;
mod admin;
mod api;
mod backlog;
mod clock;
mod dispatcher;
mod events;
mod flags;
mod inventory;
mod job_list;
mod limits;
mod metrics;
mod namespaces;
mod security;
mod server;
mod socket;
mod start;
mod store;
mod writer;

pub use flags::{Flags, Mode};
pub use limits::LimitFlags;
pub use start::start;
pub use store::launch;

/// Runs the scheduler with this process's command-line arguments until it is asked to shut down.
pub fn run() -> std::process::ExitCode {
    let flags: Flags = trilby_config::args::parse();
    let service = trilby_runtime::Service {
        name: "scheduler",
        flags: flags.process(),
        routes: axum::Router::new(),
    };
    let cores = flags.store.requirements().cores;
    trilby_runtime::run_on(cores, service, async move |process| {
        start(process, flags).await
    })
}
