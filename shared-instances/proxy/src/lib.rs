//! The proxy that runs next to daprd in the pod of a shared instance.
//!
//! A shared instance is a daprd that runs in its own pod and serves all pods of an app.
//!
//! ```text
//! app pods --3500, 50001--> guard --127.0.0.1--> daprd --127.0.0.1:3510--> forwarder --> app pods
//!                             |                                               |
//!                  access, limits, connection age               endpoint, held calls
//! ```
//!
//! - [`forwarder`] chooses an endpoint for each call from daprd to the app.
//! - [`guard`] controls access to daprd's API.
//! - [`replicas`] sends a call to another replica if the daprd there must handle it.
//! - [`relay`] runs in a pod of the app instead, and connects it to the instance through loopback.
//! - [`hosted`] serves clients outside the app's pods: those with API keys, and `trilby connect`.
//! - [`endpoints`] discovers the app's endpoints.
//! - [`handover`] retires daprd when the app has moved to sidecars.
//! - [`exclusive`] decides which instance delivers an event that all instances receive.
//!
//! The decision logic, which performs no I/O, is in `trilby-proxy-core`.

mod body;
pub mod daprd;
pub mod endpoints;
pub mod exclusive;
pub mod flags;
pub mod forwarder;
pub mod guard;
pub mod handover;
mod headers;
pub mod hosted;
pub mod metrics;
pub mod problems;
mod random;
pub mod relay;
pub mod replicas;
mod request_protocol;
mod response;
pub mod server;
mod settings;
pub mod start;
mod upstream;

pub use flags::Flags;
pub use start::Proxy;
