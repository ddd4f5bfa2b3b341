//! The proxy beside a shared daprd, in the pod of the instance.
//!
//! ```text
//! app pods --3500, 50001--> guard --127.0.0.1--> daprd --127.0.0.1:3510--> forwarder --> app pods
//!                             |                                               |
//!                  access, limits, connection age               endpoint, held calls
//! ```
//!
//! [`forwarder`] chooses an endpoint for every call of daprd's app channel, [`guard`] protects
//! daprd's API, [`endpoints`] watches the app's endpoints, [`exclusive`] decides which instance
//! delivers an event that all of them get. The rules are in `proxy-core`.

mod body;
pub mod endpoints;
pub mod exclusive;
mod files;
pub mod flags;
pub mod forwarder;
pub mod guard;
mod headers;
pub mod metrics;
mod random;
mod response;
pub mod server;
mod settings;
pub mod start;
mod upstream;

pub use flags::Flags;
pub use start::Proxy;
