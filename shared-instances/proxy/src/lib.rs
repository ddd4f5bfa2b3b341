//! The proxy that runs next to daprd in the pod of a shared instance.
//!
//! A shared instance is a daprd that runs in its own pods, the *replicas*, and serves all pods of
//! an app.
//!
//! ```text
//! app pods --3500, 50001--> guard --127.0.0.1--> daprd --127.0.0.1:3510--> forwarder --> app pods
//!                             |                                               |
//!                  access, limits, connection age               endpoint, held calls
//! ```
//!
//! - [`forwarder`] chooses an endpoint for each call from daprd to the app.
//! - [`guard`] controls access to daprd's API.
//! - [`heartbeats`] tells the relays whether daprd responds.
//! - [`replicas`] sends a call to another replica if the daprd there must handle it.
//! - [`relay`] runs in a pod of the app instead, and connects it to the instance through loopback.
//! - [`hosted`] serves clients outside the app's pods: those with API keys, and `trilby connect`.
//! - [`endpoints`] discovers the app's endpoints.
//! - [`lifecycle`] starts, restarts and retires daprd.
//! - [`exclusive`] decides which replica delivers an event that all replicas receive.
//! - [`report`] sends problems, usage and restart requests to the controller.
//!
//! The decision logic, which performs no I/O, is in `trilby-proxy-core`.

mod batched_writes;
mod body;
pub mod concurrency;
mod config;
pub mod daprd;
pub mod endpoints;
pub mod exclusive;
pub mod flags;
pub mod forwarder;
pub mod guard;
pub mod header_limits;
mod headers;
pub mod heartbeats;
pub mod hosted;
pub mod lease;
pub mod lifecycle;
pub mod location;
mod messages;
pub mod metrics;
mod random;
pub mod relay;
pub mod replicas;
pub mod report;
mod request_protocol;
mod reserved_ports;
mod response;
pub mod server;
mod short_reads;
pub mod start;
pub mod tasks;
pub mod tls;
mod upstream;

pub use flags::Flags;
pub use start::Proxy;
