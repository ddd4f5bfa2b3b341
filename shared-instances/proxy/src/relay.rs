//! The relay, which takes the place of a sidecar in a pod that is bound to a shared instance
//! (`docs/adr/0028`).
//!
//! ```text
//! app --loopback, 3500 and 50001--> outbound --mutual TLS, 3525--> instance
//! app <--loopback, the app's port-- inbound <--mutual TLS, 3525--- instance
//! ```
//!
//! `replicas` chooses the replica that `outbound` calls.
//! `streams` continues the app's streams on another replica.
//! `readiness` responds to the kubelet's probe, and `sockets` serves the Dapr API on Unix domain sockets.

mod flags;
mod host;
mod inbound;
mod last_success;
mod outbound;
mod readiness;
mod replica;
mod replicas;
mod sockets;
mod start;
mod streams;
mod subscriber;

use std::time::Duration;

use http::Response;
use trilby_runtime::chain;

use crate::{body::Body, response::Rejection, upstream::SendError};

pub use flags::Flags;
pub use inbound::{AppChannel, Inbound};
pub use outbound::Outbound;
pub use start::run;

/// Timeout for a request of the relay itself, and for a call to a replica that the relay has left.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum number of calls on one connection. It exceeds the instance's limit for a pod, so that calls
/// that wait for a workflow cannot block the results of its worker.
const MAX_CALLS: u32 = 1_024;

/// Returns the response to a call that `peer` has not responded to.
fn failure(error: &SendError, peer: &str, grpc: bool) -> Response<Body> {
    let (rejection, action) = match error {
        SendError::NotSent => (Rejection::Unavailable, "failed to connect"),
        SendError::Broken(error) => {
            tracing::debug!(peer, error = chain(&**error), "failed to read a response");
            (Rejection::after_sending(&**error), "lost the connection")
        }
    };
    let message = format!("the relay {action} to {peer}");
    rejection.log(&message);
    rejection.response(grpc, &message)
}
