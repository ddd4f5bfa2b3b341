//! The memory that large gRPC requests take, over all calls of a namespace.
//!
//! A call's buffer grows to its largest message and stays so, so that size counts until the call ends.

use std::sync::Arc;

use futures::StreamExt;
use http_body_util::{BodyStream, StreamBody};
use parking_lot::Mutex;
use tonic::{Status, body::Body};
use trilby_identity_core::Workload;

use crate::Peer;
use crate::{Quota, Share, Source};

/// Of each namespace, or each source address where clients show no certificate.
const MAX_KIB: usize = 64 * 1024;
/// The buffer that each call has anyway.
const FREE_KIB: usize = 8;
/// Before each message: a flag, and its length in four bytes (gRPC over HTTP2, Length-Prefixed-Message).
const PREFIX_BYTES: usize = 5;

/// See the module's text.
#[derive(Clone, Debug)]
pub(crate) struct MessageLimit(Quota<String>);

/// What a call has taken, until it is dropped.
pub(crate) type Taken = Arc<Mutex<Vec<Share<String>>>>;

/// Finds the lengths of messages in the bytes of a call.
#[derive(Default)]
struct Lengths {
    prefix: Vec<u8>,
    /// Bytes of the current message that are still to come.
    left: usize,
}

// === impl MessageLimit ===

impl MessageLimit {
    pub(crate) fn new() -> Self {
        Self(Quota::new(MAX_KIB))
    }

    /// A body that fails when it announces a message for which there is no memory. It does not wait: what
    /// it has sent ahead would fill the window of its connection, and stall the calls that it waits for.
    pub(crate) fn limit(self, body: Body, peer: Peer, taken: Taken) -> Body {
        let (mut lengths, mut kib) = (Lengths::default(), FREE_KIB);
        Body::new(StreamBody::new(BodyStream::new(body).map(move |frame| {
            let frame = frame?;
            let largest = frame.data_ref().map_or(0, |it| lengths.largest(it)) / 1024;
            // What can never fit is for the decoder to refuse.
            if (kib + 1..=MAX_KIB).contains(&largest) {
                taken.lock().push(self.take(&peer, largest - kib)?);
                kib = largest;
            }
            Ok::<_, Status>(frame)
        })))
    }

    /// Fails as `UNAVAILABLE`, after which daprd tries again.
    fn take(&self, peer: &Peer, kib: usize) -> Result<Share<String>, Status> {
        let owner = match peer.spiffe_id().map(Workload::try_from) {
            Some(Ok(app)) => format!("namespace {}", app.namespace),
            _ => Source::from(peer.address().ip()).to_string(),
        };
        self.0.try_take_many(owner.clone(), kib).ok_or_else(|| {
            Status::unavailable(format!(
                "{owner} has {} MiB of requests under way, which is the most; try again later",
                MAX_KIB / 1024
            ))
        })
    }
}

// === impl Lengths ===

impl Lengths {
    /// The greatest length that the next bytes announce; zero if none.
    fn largest(&mut self, mut bytes: &[u8]) -> usize {
        let mut largest = 0;
        while let Some([byte, rest @ ..]) = bytes.get(self.left..) {
            (self.left, bytes) = (0, rest);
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
    fn lengths_are_found_wherever_frames_end() {
        let bytes = b"\0\0\0\0\x02\xff\xff\0\0\0\0\0\0\0\0\x01\0\xff\xff\xff\xff\xff";
        for size in 1..=bytes.len() {
            let mut lengths = Lengths::default();
            let largest = bytes.chunks(size).map(|it| lengths.largest(it)).max();
            assert_eq!((largest, lengths.left), (Some(256), 251), "{size}");
        }
    }
}
