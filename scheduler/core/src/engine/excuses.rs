//! Decides whether a reminder may have failed only because placement holds its actor's host.

use std::collections::HashMap;

use jiff::Timestamp;

use crate::name;

/// The periods in which failing reminders are retried, even if their retries are used up.
#[derive(Debug, Default)]
pub(crate) struct Excuses {
    /// For each actor type that has lost a host, the time until which that host may keep its actors.
    actor_types: HashMap<String, Timestamp>,
    /// The same time for a host whose loss this replica may have missed.
    all_types: Option<Timestamp>,
}

impl Excuses {
    /// Records that a stream of `consumer`, an app or an actor type, was lost.
    pub(crate) fn record_lost_host(&mut self, consumer: String, until: Timestamp) {
        self.actor_types.insert(consumer, until);
    }

    /// Records a change of the replicas, which can hide the loss of a host. daprd closes its streams
    /// to reconnect, and a new replica has not seen the host at all.
    pub(crate) fn record_change(&mut self, until: Timestamp) {
        self.all_types = Some(until);
    }

    /// Returns true if a failure of a job of `consumer` is excused.
    pub(super) fn covers(&self, now: Timestamp, consumer: &str) -> bool {
        let until = self.actor_types.get(consumer).copied().max(self.all_types);
        until > Some(now) && !name::is_app(consumer)
    }

    pub(super) fn sweep(&mut self, now: Timestamp) {
        self.actor_types.retain(|_, until| now < *until);
    }
}
