//! Listeners and servers that limit the resource usage of untrusted clients.
//!
//! Every pod in a cluster can reach the ports of the control plane. A connection is either *in use*
//! or *waiting*. A connection is in use while it has a call in flight. Otherwise, it is waiting for
//! its client to complete the handshake or send a request.
//!
//! ```text
//! accepted --> waiting --- a call begins --> in use
//!                ^  |                          |
//!                |  +--> closed: on timeout,   |
//!                |       or when evicted       |
//!                +------- the last call ends --+
//! ```
//!
//! - Each port limits its number of waiting connections. A new connection is always accepted. To
//!   make room, the listener finds the [`SourceAddress`] with the most waiting connections. It
//!   evicts the connection from that address that has waited longest. A flooding client therefore
//!   loses its own connections. While the port is below its limit, nothing is evicted, even if
//!   thousands of legitimate clients share one address.
//! - Some ports allow a higher limit for a few seconds, because all sidecars may reconnect to them
//!   simultaneously. See [`Listener::with_burst`].
//! - A [`Quota`] limits the in-flight calls of each caller.

mod call_limit;
mod call_log;
mod grpc;
pub mod http;
pub mod http2;
mod https;
mod json;
mod listener;
mod message_limit;
mod peer;
mod quota;
mod response;
mod socket;
mod source;
#[cfg(unix)]
mod unix;
mod waiting;

pub use call_limit::{CallLimit, LimitedCalls};
pub use grpc::grpc;
pub use https::{HttpsClient, http_get, https_client, read_body};
pub use json::{JsonScanner, tree_exceeds, tree_size};
pub use listener::{Accept, Listener};
pub use peer::Peer;
pub use quota::{Quota, Share};
pub use response::{hold, holding, streaming};
pub use socket::{Call, Client, Socket};
pub use source::SourceAddress;
#[cfg(unix)]
pub use unix::unix_incoming;
