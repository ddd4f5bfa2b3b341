//! A file-backed job store for a single-replica scheduler. It implements the subset of the etcd v3
//! API that the scheduler and the `dapr` CLI use.
//!
//! ```text
//!  scheduler, dapr ── RPCs ──► [api] ── writes ──► [writer] ── groups ──► [transaction] ──► file
//!                               │ ▲                                            │            │
//!                               │ └──── watches ◄──────── [history] ◄──────────┘            │
//!                               └────── reads ◄─────────────────────────────────────────────┘
//! ```
//!
//! Keys, values, revisions and errors behave as in etcd, so the scheduler uses the same code for
//! both. A write is acknowledged only after it is persisted to disk.

mod api;
mod error;
mod handle;
mod header;
mod history;
mod keys;
mod leases;
mod request;
mod serve;
mod shared;
mod space;
mod store;
mod transaction;
mod watch;
mod writer;

pub use error::{OpenError, ServeError};
pub use handle::Handle;
pub use serve::{serve, serve_unix};
pub use store::Store;
