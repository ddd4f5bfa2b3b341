//! The listeners for clients that are not pods of the app.
//!
//! Each listener serves the Dapr HTTP API, the Dapr gRPC API and tunnels on one port:
//!
//! - The key port requires an API key for every request, including health checks. It never accepts
//!   the tokens of the app's pods.
//! - The port-forward port listens on loopback and requires no key. A user who may forward ports can
//!   use the whole API. Its connections start with a [preface](trilby_model::shared::preface), which
//!   daprd cannot send.
//!
//! The module `stack` lists the layers through which a request passes.

mod authenticate;
mod authorize;
mod connect;
mod dispatch;
mod keys;
mod limit;
mod metered;
mod observe;
mod peers;
mod port;
mod rejected;
mod results;
mod service;
mod settings;
mod stack;
mod state;

pub use keys::Keys;
pub use peers::Peers;
pub use settings::{Authorization, Settings};
pub use state::Hosted;
