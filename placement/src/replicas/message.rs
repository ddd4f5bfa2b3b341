//! The messages between replicas, and their format: JSON with a length prefix.
//!
//! The format is private to one release. During a rolling update the newer and the older replicas
//! cannot reach each other, and whichever have the majority elect a leader.

use std::{fmt, io};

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
use trilby_placement_core::{Change, Roster};

use super::Types;

/// In bytes. Other protocols fail here with their first bytes.
const MAX_MESSAGE_BYTES: usize = 8 << 20;

/// One entry of the replicated log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Changes(pub(super) Vec<Change>);

/// A request to a replica.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Request {
    Append(AppendEntriesRequest<Types>),
    Vote(VoteRequest<Types>),
    PreVote(VoteRequest<Types>),
    Snapshot {
        vote: VoteOf<Types>,
        meta: SnapshotMetaOf<Types>,
        roster: Roster,
    },
    Transfer(TransferLeaderRequest<Types>),
}

/// Its response.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Reply {
    Append(StreamAppendResult<Types>),
    Vote(VoteResponse<Types>),
    Snapshot(SnapshotResponse<Types>),
    Transfer(TransferLeaderResponse<Types>),
    /// The request failed, for this reason.
    Failed(String),
}

/// A connection that carries messages.
pub(super) type MessageStream<S> = Framed<S, LengthDelimitedCodec>;

// === impl Request ===

impl Request {
    /// Returns the last log ID that a replica has after it has accepted this request to append.
    pub(super) fn last_log_id(&self) -> Option<LogIdOf<Types>> {
        match self {
            Self::Append(request) => request.last_log_id(),
            _ => None,
        }
    }
}

// === impl Changes ===

impl fmt::Display for Changes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} changes", self.0.len())
    }
}

/// Frames a connection to carry messages.
pub(super) fn framed<S: AsyncRead + AsyncWrite>(stream: S) -> MessageStream<S> {
    let mut codec = LengthDelimitedCodec::builder();
    codec.max_frame_length(MAX_MESSAGE_BYTES).new_framed(stream)
}

/// A message as bytes.
pub(super) fn write(message: &impl Serialize) -> io::Result<bytes::Bytes> {
    Ok(serde_json::to_vec(message)?.into())
}

/// A message from bytes.
pub(super) fn read<M: DeserializeOwned>(bytes: &[u8]) -> io::Result<M> {
    Ok(serde_json::from_slice(bytes)?)
}
