//! Connections from the network, within bounds.
//!
//! Every pod of a cluster reaches the ports of the control plane. A connection is either in use, because
//! a call of its client is under way, or *waiting* for its client: to shake hands, to send a request,
//! to send the next one.
//!
//! ```text
//! accepted --> waiting --- a call begins --> in use
//!                ^  |                          |
//!                |  +--> closed: after a time, |
//!                |       or for a newcomer     |
//!                +------- the last call ends --+
//! ```
//!
//! - Waiting connections of a port are bounded in number. A newcomer is always let in; who gives way is the connection that has
//!   waited longest, of the [`Source`] that has most. So a flood closes its own connections, and
//!   thousands of honest clients behind one address lose none, as long as there is room.
//! - A port that all sidecars reconnect to at once has more room for a few seconds: see
//!   [`Listener::with_burst`].
//! - Calls under way are bounded for each caller, by a [`Quota`].

mod call_limit;
mod grpc;
pub mod http;
mod https;
mod json;
mod listener;
mod message_limit;
mod peer;
mod quota;
mod socket;
mod source;
mod waiting;

pub use call_limit::{CallLimit, LimitedCalls, holding};
pub use grpc::grpc;
pub use https::{HttpsClient, http_get, https_client, read_body};
pub use json::{JsonScanner, tree_exceeds};
pub use listener::{Accept, Listener};
pub use peer::Peer;
pub use quota::{Quota, Share};
pub use socket::{Call, Client, Socket};
pub use source::Source;
