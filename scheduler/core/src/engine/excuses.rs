//! Decides whether a reminder may have failed only because placement holds its actor's host.

use std::collections::HashMap;

use jiff::{SignedDuration, Timestamp};

use super::Trigger;
use crate::name;

/// The number of holds that the retries outlast after a host is lost. Each new placement leader
/// starts the hold again, and daprd does not report its end. A change of the replicas gets only one
/// hold, because it is routine and usually hides no loss.
const HOLDS_PER_LOST_HOST: i32 = 5;

/// The periods in which failing reminders are retried, even if their retries are used up.
#[derive(Debug, Default)]
pub(crate) struct Excuses {
    /// The time for which one placement leader may hold an unreachable host.
    hold: SignedDuration,
    /// For each actor type that has lost a host, the time until which that host may keep its actors.
    actor_types: HashMap<String, Timestamp>,
    /// The same time for a host whose loss this replica may have missed.
    all_types: Option<Timestamp>,
    /// The same time for the reminders up to a revision, which the only replica has loaded.
    loaded: Option<(i64, Timestamp)>,
}

impl Excuses {
    pub(crate) fn new(hold: SignedDuration) -> Self {
        Self {
            hold,
            ..Self::default()
        }
    }

    /// Records that a stream of `consumer`, an app or an actor type, was lost.
    pub(crate) fn record_lost_host(&mut self, now: Timestamp, consumer: String) {
        let until = self.end_of_holds(now, HOLDS_PER_LOST_HOST);
        self.actor_types.insert(consumer, until);
    }

    /// Records a change of the replicas or of their leader, which can hide the loss of a host. daprd
    /// closes its streams to reconnect, and a new replica or leader has not seen the host at all.
    pub(crate) fn record_change(&mut self, now: Timestamp) {
        self.all_types = Some(self.end_of_holds(now, 1));
    }

    /// Records that the only replica loads its jobs at `revision`. It may have lost a host before a
    /// restart. Later reminders keep their exact policy, because a held actor cannot register any,
    /// and because a developer restarts the only replica often.
    pub(crate) fn record_load(&mut self, now: Timestamp, revision: i64) {
        self.loaded = Some((revision, self.end_of_holds(now, 1)));
    }

    /// Returns true if a failure of this delivery is excused.
    pub(super) fn covers(&self, now: Timestamp, trigger: &Trigger) -> bool {
        let consumer = trigger.consumer();
        let until = self.actor_types.get(consumer).copied().max(self.all_types);
        let was_loaded = |(revision, until)| trigger.version.revision <= revision && now < until;
        (until > Some(now) || self.loaded.is_some_and(was_loaded)) && !name::is_app(consumer)
    }

    pub(super) fn sweep(&mut self, now: Timestamp) {
        self.actor_types.retain(|_, until| now < *until);
    }

    fn end_of_holds(&self, now: Timestamp, holds: i32) -> Timestamp {
        let until = now.checked_add(self.hold.saturating_mul(holds));
        until.unwrap_or(Timestamp::MAX)
    }
}
