//! Round-robin selection among the streams that accept the same jobs.

use std::net::IpAddr;

use jiff::{SignedDuration, Timestamp};

use super::id::StreamId;

/// How long a sidecar is avoided. The jobs that it has not acknowledged are due again at once, so a
/// short time is enough, and a sidecar that only reconnects soon gets its share again.
const AVOIDANCE_TIME: SignedDuration = SignedDuration::from_secs(1);

/// The streams of one app or actor type, in the order in which they were opened. Contains at least
/// one stream.
#[derive(Debug, Default)]
pub(super) struct Route {
    /// Each stream with the address of its sidecar.
    streams: Vec<(StreamId, Option<IpAddr>)>,
    next: usize,
    /// The address of the avoided sidecar, and the time until which it is avoided.
    avoided: Option<(IpAddr, Timestamp)>,
}

// === impl Route ===

impl Route {
    pub(super) fn add(&mut self, stream: StreamId, address: Option<IpAddr>) {
        self.streams.push((stream, address));
    }

    pub(super) fn len(&self) -> usize {
        self.streams.len()
    }

    /// Removes a stream. Returns true if other streams remain.
    pub(super) fn remove(&mut self, stream: StreamId) -> bool {
        if let Some(index) = self.streams.iter().position(|(id, _)| *id == stream) {
            self.streams.remove(index);
            self.next -= usize::from(index < self.next);
        }
        let avoided = self.avoided.map(|(address, _)| address);
        if self.streams.iter().all(|(_, address)| *address == avoided) {
            self.avoided = None;
        }
        !self.streams.is_empty()
    }

    /// Sends jobs to other sidecars than the one at `address` for a short time, if there are any.
    ///
    /// daprd has three streams on separate connections (`--scheduler-job-streams`). If it freezes,
    /// they time out one after another. A job could be written to each of them in turn, and daprd
    /// would run every copy when it resumes.
    pub(super) fn avoid(&mut self, now: Timestamp, address: IpAddr) {
        if self
            .streams
            .iter()
            .any(|(_, other)| *other != Some(address))
        {
            self.avoided = Some((address, now + AVOIDANCE_TIME));
        }
    }

    /// Returns the streams whose sidecars are not avoided.
    pub(super) fn candidates(&self, now: Timestamp) -> impl Iterator<Item = StreamId> {
        (0..self.len()).filter_map(move |index| self.candidate(now, index))
    }

    /// Returns the candidate whose turn it is.
    pub(super) fn next(&mut self, now: Timestamp) -> Option<StreamId> {
        let mut indexes = (self.next..self.len()).chain(0..self.next);
        let (index, stream) =
            indexes.find_map(|index| Some((index, self.candidate(now, index)?)))?;
        self.next = (index + 1) % self.len();
        Some(stream)
    }

    fn candidate(&self, now: Timestamp, index: usize) -> Option<StreamId> {
        let (stream, address) = *self.streams.get(index)?;
        let is_avoided = self
            .avoided
            .is_some_and(|(avoided, until)| address == Some(avoided) && now < until);
        (!is_avoided).then_some(stream)
    }
}
