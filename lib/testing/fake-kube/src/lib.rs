//! A fake Kubernetes API server and simulated networks, both with fault injection.
//!
//! ```no_run
//! # async fn example() {
//! use serde_json::json;
//! use trilby_fake_kube::{ApiServer, Condition, Reaction};
//!
//! let server = ApiServer::new();
//! server.put("/api/v1/namespaces/shop/pods", json!({"metadata": {"name": "cart"}}));
//! let client = server.client(); // configured like the services' clients
//!
//! server.network().set(Condition::Silent); // packets are dropped
//! server.network().set(Condition::Normal);
//! server.network().cut(); // all connections are closed
//! server.react(|request| {
//!     (request.method == "PATCH").then_some(Reaction::Reject { code: 429, retry_after: Some(3) })
//! });
//! # }
//! ```
//!
//! The protocols are real: TLS, HTTP/2, paginated lists, watches with bookmarks, and conflicts.
//! Connections are in memory, so tests can use Tokio's paused clock, which only advances when all
//! tasks are idle. **Waiting on a real socket makes the paused clock jump.**
//!
//! Other processes can connect through the port from [`ApiServer::listen`]. A [`Relay`] injects the
//! same network faults into connections to any other server.
#![allow(
    clippy::disallowed_methods,
    clippy::expect_used,
    reason = "tests fail by panicking, and their tasks need no supervision"
)]

mod http2;
mod network;
mod relay;
mod resource;
mod selector;
#[cfg(feature = "uptime")]
mod sentry;
mod server;
mod store;
#[cfg(feature = "uptime")]
pub mod uptime;
mod watch;

pub use http2::RawClient;
pub use network::{Condition, Network};
pub use relay::Relay;
#[cfg(feature = "uptime")]
pub use sentry::{Authority, Sentry};
pub use server::connector::{Connector, MemoryStream};
pub use server::{ApiServer, Reaction, Request};
