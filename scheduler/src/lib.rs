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
//! learns about jobs only from the store. With etcd, it therefore does not matter which replica a
//! sidecar calls, or whether a client writes to etcd directly. With PostgreSQL, sidecars call only
//! the leader.

mod address;
mod admin;
mod api;
mod backlog;
mod dispatcher;
mod etcd;
mod events;
mod flags;
mod inventory;
mod job_list;
mod limits;
mod metrics;
mod namespaces;
mod peer_certificate;
mod replicas;
mod security;
mod server;
mod start;
mod store;
mod writer;

pub use etcd::launch;
pub use flags::{EtcdFlags, Flags, Mode};
pub use limits::LimitFlags;
pub use start::start;

/// Runs the scheduler with this process's command-line arguments until it is asked to shut down.
pub fn run() -> std::process::ExitCode {
    let flags: Flags = trilby_config::args::parse();
    let service = trilby_runtime::Service {
        name: "scheduler",
        flags: flags.process(),
        routes: axum::Router::new(),
    };
    let cores = if flags.runs_store() && flags.etcd.has_members() {
        etcd::half_of_cores()
    } else {
        trilby_runtime::cores()
    };
    trilby_runtime::run_on(cores, service, async move |process| {
        start(process, flags).await
    })
}
