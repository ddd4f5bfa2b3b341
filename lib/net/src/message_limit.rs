//! Limits the total memory used by the large gRPC requests of each namespace.
//!
//! A call's buffer grows to fit the call's largest message and never shrinks. The size of that
//! message therefore counts toward the limit until the call ends.

use std::sync::Arc;

use futures::StreamExt;
use http_body_util::{BodyStream, StreamBody};
use parking_lot::Mutex;
use tonic::{Status, body::Body};
use trilby_identity_core::Workload;

use crate::Peer;
use crate::{Quota, Share, SourceAddress};

/// Size of the initial buffer that every call gets, in KiB. This buffer does not count toward the
/// memory limit.
const FREE_KIB: usize = 8;
/// Length of the prefix before each gRPC message, in bytes. The prefix is a one-byte flag followed
/// by a four-byte length (gRPC over HTTP2, Length-Prefixed-Message).
const PREFIX_BYTES: usize = 5;

/// The memory quota for large gRPC requests, in KiB per namespace or source address.
#[derive(Clone, Debug)]
pub(crate) struct MessageLimit(Quota<String>);

/// The parts of the memory quota that one call has reserved. They are released on drop.
pub(crate) type Taken = Arc<Mutex<Vec<Share<String>>>>;

/// Parses the length prefixes of the messages in a request body.
#[derive(Default)]
struct Lengths {
    prefix: Vec<u8>,
    /// Number of bytes of the current message that have not arrived yet.
    left: usize,
}

// === impl MessageLimit ===

impl MessageLimit {
    /// Creates a limit of `bytes` for the requests of each namespace. For clients without a
    /// certificate, the limit applies to each source address instead.
    pub(crate) fn new(bytes: usize) -> Self {
        Self(Quota::new(bytes / 1024))
    }

    /// Wraps a request body to enforce the memory quota. Reading the body fails if a message's
    /// declared length exceeds the remaining quota.
    ///
    /// Reading fails immediately, because waiting for quota could deadlock. The unread data would
    /// fill the connection's flow control window. Other calls on the connection could then neither
    /// finish nor release their quota.
    pub(crate) fn limit(self, body: Body, peer: Peer, taken: Taken) -> Body {
        let mut lengths = Lengths::default();
        let mut kib = FREE_KIB;
        Body::new(StreamBody::new(BodyStream::new(body).map(move |frame| {
            let frame = frame?;
            let largest = frame.data_ref().map_or(0, |data| lengths.largest(data)) / 1024;
            // A message that exceeds the whole quota is left for the decoder to reject.
            if (kib + 1..=self.0.limit()).contains(&largest) {
                taken.lock().push(self.take(&peer, largest - kib)?);
                kib = largest;
            }
            Ok::<_, Status>(frame)
        })))
    }

    /// Reserves `kib` of the peer's quota. Fails with `UNAVAILABLE`, which daprd retries.
    fn take(&self, peer: &Peer, kib: usize) -> Result<Share<String>, Status> {
        let owner = match peer.spiffe_id().map(Workload::try_from) {
            Some(Ok(app)) => format!("namespace {}", app.namespace),
            _ => SourceAddress::from(peer.address().ip()).to_string(),
        };
        self.0.try_take_many(owner.clone(), kib).ok_or_else(|| {
            Status::unavailable(format!(
                "{owner} has reached its limit of {} MiB of in-flight requests; retry later",
                self.0.limit() / 1024
            ))
        })
    }
}

// === impl Lengths ===

impl Lengths {
    /// Consumes the next chunk of the body. Returns the largest message length that a prefix in
    /// this chunk declares. Returns zero if the chunk has no prefix.
    fn largest(&mut self, mut bytes: &[u8]) -> usize {
        let mut largest = 0;
        while let Some([byte, rest @ ..]) = bytes.get(self.left..) {
            self.left = 0;
            bytes = rest;
            self.prefix.push(*byte);
            if let Ok([_, length @ ..]) = <[u8; PREFIX_BYTES]>::try_from(&*self.prefix) {
                self.left = u32::from_be_bytes(length) as usize;
                self.prefix.clear();
                largest = largest.max(self.left);
            }
        }
        self.left -= bytes.len();
        largest
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_lengths_across_frame_boundaries() {
        let bytes = b"\0\0\0\0\x02\xff\xff\0\0\0\0\0\0\0\0\x01\0\xff\xff\xff\xff\xff";
        for size in 1..=bytes.len() {
            let mut lengths = Lengths::default();
            let largest = bytes.chunks(size).map(|chunk| lengths.largest(chunk)).max();
            assert_eq!((largest, lengths.left), (Some(256), 251), "{size}");
        }
    }
}
