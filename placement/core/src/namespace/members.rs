//! The registered streams of a namespace, and their acknowledgments.

use std::collections::BTreeMap;

use super::{Counts, Now};
use crate::{host::Host, stream::StreamId};

/// The streams that take part in dissemination rounds.
#[derive(Debug, Default)]
pub(super) struct Members {
    by_stream: BTreeMap<StreamId, Member>,
    missing: usize,
    actors: usize,
    actors_seen: bool,
}

#[derive(Debug)]
struct Member {
    /// The host name in the stream's first message.
    name: String,
    /// True if the stream's first message listed actor types. Later reports do not change this.
    actors: bool,
    /// True if the stream has acknowledged the current step (LOCK, UPDATE or UNLOCK). Always true
    /// between dissemination rounds.
    acknowledged: bool,
    /// The send time of the stream's oldest unacknowledged placement order (LOCK, UPDATE or
    /// UNLOCK).
    pending_since: Now,
}

// === impl Members ===

impl Members {
    pub(super) fn contains(&self, stream: StreamId) -> bool {
        self.by_stream.contains_key(&stream)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_stream.is_empty()
    }

    /// Returns the number of streams that have not acknowledged the current step (LOCK, UPDATE or
    /// UNLOCK).
    pub(super) fn missing(&self) -> usize {
        self.missing
    }

    pub(super) fn streams(&self) -> impl Iterator<Item = StreamId> {
        self.by_stream.keys().copied()
    }

    /// Returns the streams whose host names match.
    pub(super) fn named(&self, matches: impl Fn(&str) -> bool) -> impl Iterator<Item = StreamId> {
        let members = self.by_stream.iter();
        members.filter_map(move |(stream, member)| matches(&member.name).then_some(*stream))
    }

    /// Returns the host name of a registered stream, or `None` if a newer stream has the same host
    /// name.
    pub(super) fn name_unless_reconnected(&self, stream: StreamId) -> Option<&str> {
        let name = &self.by_stream.get(&stream)?.name;
        let mut newer = self.by_stream.range(stream..).skip(1);
        newer
            .all(|(_, member)| member.name != *name)
            .then_some(name)
    }

    pub(super) fn counts(&self) -> Counts {
        let actor_runtimes = self.actors_seen.then_some(self.actors);
        Counts {
            runtimes: self.by_stream.len(),
            actor_runtimes,
        }
    }

    pub(super) fn insert(&mut self, stream: StreamId, host: &Host) {
        let actors = !host.entities.is_empty();
        self.by_stream.insert(
            stream,
            Member {
                name: host.name.clone(),
                actors,
                acknowledged: true,
                pending_since: Now::ZERO,
            },
        );
        self.actors += usize::from(actors);
        self.actors_seen |= actors;
    }

    pub(super) fn remove(&mut self, stream: StreamId) {
        let Some(member) = self.by_stream.remove(&stream) else {
            return;
        };
        self.missing -= usize::from(!member.acknowledged);
        self.actors -= usize::from(member.actors);
        // When the last stream leaves, both gauges report 0, even if no stream ever had actor
        // types.
        self.actors_seen |= self.by_stream.is_empty();
    }

    pub(super) fn acknowledge(&mut self, stream: StreamId) {
        if let Some(member) = self.by_stream.get_mut(&stream) {
            self.missing -= usize::from(!member.acknowledged);
            member.acknowledged = true;
        }
    }

    /// Starts a step (LOCK, UPDATE or UNLOCK) that every stream must acknowledge. If a stream has
    /// acknowledged all earlier steps, its timeout starts now. Other streams keep their running
    /// timeouts.
    pub(super) fn await_all(&mut self, now: Now) {
        for member in self.by_stream.values_mut() {
            if std::mem::take(&mut member.acknowledged) {
                member.pending_since = now;
            }
        }
        self.missing = self.by_stream.len();
    }

    /// Returns the send time of the oldest unacknowledged placement order.
    pub(super) fn oldest_pending(&self) -> Option<Now> {
        self.unacknowledged()
            .map(|(_, member)| member.pending_since)
            .min()
    }

    /// Returns the streams that have an unacknowledged placement order from time `cutoff` or
    /// earlier.
    pub(super) fn silent_since(&self, cutoff: Now) -> Vec<StreamId> {
        let silent = self
            .unacknowledged()
            .filter(|(_, member)| member.pending_since <= cutoff);
        silent.map(|(stream, _)| *stream).collect()
    }

    fn unacknowledged(&self) -> impl Iterator<Item = (&StreamId, &Member)> {
        self.by_stream
            .iter()
            .filter(|(_, member)| !member.acknowledged)
    }
}
