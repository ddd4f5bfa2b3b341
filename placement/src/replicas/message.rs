//! The messages between replicas, encoded as length-prefixed JSON.
//!
//! The format is not stable across releases. If it changes, old and new replicas cannot communicate
//! during a rolling update. In that case, whichever group has the majority elects a leader.

use std::io;

use openraft::{
    alias::{LogIdOf, SnapshotMetaOf, VoteOf},
    raft::{
        AppendEntriesRequest, SnapshotResponse, StreamAppendResult, TransferLeaderRequest,
        TransferLeaderResponse, VoteRequest, VoteResponse,
    },
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::codec::{Framed, LengthDelimitedCodec};
use trilby_placement_core::Roster;

use super::types::{History, Types};

/// The maximum size of a message, in bytes. If a client uses another protocol, its first bytes are
/// read as a length above this limit. The connection then fails immediately.
const MAX_MESSAGE_BYTES: usize = 8 << 20;

/// A request to a replica.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Request {
    Append(History, AppendEntriesRequest<Types>),
    Vote(VoteRequest<Types>),
    PreVote(VoteRequest<Types>),
    Snapshot {
        history: History,
        vote: VoteOf<Types>,
        meta: SnapshotMetaOf<Types>,
        roster: Roster,
    },
    Transfer(TransferLeaderRequest<Types>),
}

/// A replica's response to a [`Request`].
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Reply {
    Append(StreamAppendResult<Types>),
    Vote(VoteResponse<Types>),
    Snapshot(SnapshotResponse<Types>),
    Transfer(TransferLeaderResponse<Types>),
    /// The request failed. Contains the error message.
    Failed(String),
}

/// A connection that carries messages.
pub(super) type MessageStream<S> = Framed<S, LengthDelimitedCodec>;

// === impl Request ===

impl Request {
    /// For an append request, returns the ID of the receiver's last log entry after the receiver
    /// accepts the request. Returns `None` for other requests.
    pub(super) fn last_log_id(&self) -> Option<LogIdOf<Types>> {
        match self {
            Self::Append(_, request) => request.last_log_id(),
            _ => None,
        }
    }
}

/// Wraps a connection in the length-prefixed message framing.
pub(super) fn framed<S: AsyncRead + AsyncWrite>(stream: S) -> MessageStream<S> {
    let mut codec = LengthDelimitedCodec::builder();
    codec.max_frame_length(MAX_MESSAGE_BYTES).new_framed(stream)
}

/// Serializes a message to JSON.
pub(super) fn write(message: &impl Serialize) -> io::Result<bytes::Bytes> {
    Ok(serde_json::to_vec(message)?.into())
}

/// Deserializes a message from JSON.
pub(super) fn read<M: DeserializeOwned>(bytes: &[u8]) -> io::Result<M> {
    Ok(serde_json::from_slice(bytes)?)
}
