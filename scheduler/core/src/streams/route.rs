//! Round-robin selection among the streams that accept the same jobs.

use std::{collections::HashMap, net::IpAddr, sync::Arc};

use super::id::StreamId;

/// Maximum number of streams that are searched for another sidecar. Thousands of streams can share
/// an address.
const MAX_SEARCH: usize = 32;

/// The streams of one app or actor type, in the order in which they were opened. Contains at least
/// one stream.
#[derive(Debug, Default)]
pub(super) struct Route {
    /// Each stream with the address of its sidecar.
    streams: Vec<(StreamId, Option<IpAddr>)>,
    next: usize,
    /// The address to avoid in the next delivery of a job, by the job's name.
    avoided: HashMap<Arc<str>, IpAddr>,
}

// === impl Route ===

impl Route {
    pub(super) fn add(&mut self, stream: StreamId, address: Option<IpAddr>) {
        self.streams.push((stream, address));
    }

    pub(super) fn streams(&self) -> impl ExactSizeIterator<Item = StreamId> {
        self.streams.iter().map(|(id, _)| *id)
    }

    /// Removes a stream. Returns true if other streams remain.
    pub(super) fn remove(&mut self, stream: StreamId) -> bool {
        if let Some(index) = self.streams.iter().position(|(id, _)| *id == stream) {
            self.streams.remove(index);
            self.next -= usize::from(index < self.next);
        }
        !self.streams.is_empty()
    }

    /// Prefers a sidecar at another address for the next delivery of each of the `jobs`. Forgets the
    /// jobs of the previous call, which have been sent again unless they wait for a limit.
    ///
    /// daprd has three streams on separate connections (`--scheduler-job-streams`). If it freezes,
    /// they time out one after another. A job could be written to each of them in turn, and daprd
    /// would run every copy when it resumes.
    pub(super) fn avoid(&mut self, address: IpAddr, jobs: Vec<Arc<str>>) {
        self.avoided = jobs.into_iter().map(|job| (job, address)).collect();
    }

    /// Returns the stream whose turn it is to receive the job with this name.
    pub(super) fn next(&mut self, job: &str) -> Option<StreamId> {
        let turns = (self.next..self.streams.len()).chain(0..self.next);
        let mut turns = turns.take(MAX_SEARCH).peekable();
        let first = *turns.peek()?;
        let elsewhere = |avoided| turns.find(|index| self.streams[*index].1 != Some(avoided));
        let index = self
            .avoided
            .remove(job)
            .and_then(elsewhere)
            .unwrap_or(first);
        self.next = (index + 1) % self.streams.len();
        Some(self.streams[index].0)
    }
}
