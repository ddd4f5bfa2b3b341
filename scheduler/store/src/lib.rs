//! Jobs of a scheduler that is alone, in a file, behind the part of etcd's v3 API that the scheduler and
//! the `dapr` command use.
//!
//! ```text
//!  scheduler, dapr ── rpcs ──► [api] ── writes ──► [writer] ── groups ──► [transaction] ──► file
//!                               │ ▲                                            │            │
//!                               │ └──── watches ◄──────── [history] ◄──────────┘            │
//!                               └────── reads ◄─────────────────────────────────────────────┘
//! ```
//!
//! Keys, values, revisions and errors are those of etcd, so the scheduler needs no second way to store jobs.
//! What is answered is on the disk.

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
