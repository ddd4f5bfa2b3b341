//! Round-robin selection among the streams that accept the same jobs.

use super::id::StreamId;

/// The streams of one app or actor type, in the order in which they were opened. Contains at least
/// one stream.
#[derive(Debug, Default)]
pub(super) struct Route {
    streams: Vec<StreamId>,
    next: usize,
}

// === impl Route ===

impl Route {
    pub(super) fn add(&mut self, stream: StreamId) {
        self.streams.push(stream);
    }

    pub(super) fn streams(&self) -> impl ExactSizeIterator<Item = StreamId> {
        self.streams.iter().copied()
    }

    /// Removes a stream. Returns true if other streams remain.
    pub(super) fn remove(&mut self, stream: StreamId) -> bool {
        if let Some(index) = self.streams.iter().position(|other| *other == stream) {
            self.streams.remove(index);
            self.next -= usize::from(index < self.next);
        }
        !self.streams.is_empty()
    }

    pub(super) fn next(&mut self) -> Option<StreamId> {
        let stream = self
            .streams
            .get(self.next)
            .or(self.streams.first())
            .copied();
        self.next = (self.next + 1) % self.streams.len().max(1);
        stream
    }
}
