//! Keeps the concurrency limits when deliveries are interrupted.
//!
//! An app keeps running an activity after the activity's stream has closed. If that activity is
//! delivered again, daprd waits for the running execution
//! (`pkg/actors/targets/workflow/activity/owner.go`). Any other activity would exceed the limit. The
//! interrupted jobs must therefore be sent first:
//!
//! - If a stream closes, the permits of its jobs stay *reserved* for their next deliveries. A
//!   reservation lasts only while its job is in memory, so it cannot block the other jobs forever.
//! - A new owner does not know which jobs were running. Its gates *collect* all due jobs, and then
//!   admit them in the order in which they were stored. The due times do not show that order,
//!   because an activity is due at the start of its workflow.

use std::sync::Arc;

use jiff::Timestamp;

use super::{Streams, gates::Permit};
use crate::{engine::Trigger, partition::Quorum};

/// The permit of an interrupted delivery.
#[derive(Debug)]
pub(super) struct Reservation {
    pub(super) permit: Permit,
    trigger: Trigger,
    since: Timestamp,
}

impl Streams {
    /// Applies a new assignment of the jobs. The gates collect until [`Self::finish_collecting`].
    pub(crate) fn set_quorum(&mut self, quorum: Quorum) {
        self.quorum = quorum;
        for consumer in self.gates.keys().cloned().collect::<Vec<_>>() {
            self.collect(&consumer);
        }
    }

    pub(crate) fn is_collecting(&self) -> bool {
        !self.collecting.is_empty()
    }

    /// Sends the collected jobs, as far as the limits allow. Call this after all due jobs have been
    /// passed to [`Self::deliver`].
    pub(crate) fn finish_collecting(&mut self, now: Timestamp) {
        for consumer in std::mem::take(&mut self.collecting) {
            if let Some(gates) = self.gates.get_mut(&consumer) {
                gates.finish_collecting(|handover| handover.trigger.version.revision);
            }
            self.send_waiting(now, &consumer);
        }
    }

    pub(crate) fn is_reserved(&self, name: &str) -> bool {
        self.reserved.contains_key(name)
    }

    /// Returns the names of the jobs that have had a reservation since `time` or longer.
    pub(crate) fn reserved_since(&self, time: Timestamp) -> Vec<Arc<str>> {
        let reserved = self.reserved.iter();
        let old = reserved.filter(|(_, reservation)| reservation.since <= time);
        old.map(|(name, _)| name.clone()).collect()
    }

    /// Releases the permit that is reserved for the job with this name, if there is one.
    pub(crate) fn cancel_reservation(&mut self, now: Timestamp, name: &str) {
        if let Some(reservation) = self.reserved.remove(name) {
            let consumer = reservation.trigger.consumer();
            self.leave(consumer, &reservation.permit);
            self.send_waiting(now, consumer);
        }
    }

    pub(super) fn collect(&mut self, consumer: &str) {
        if let Some(gates) = self.gates.get_mut(consumer) {
            gates.collect();
            self.collecting.insert(consumer.to_owned());
        }
    }

    /// Keeps the permit of an interrupted delivery, unless its job will not be delivered again.
    pub(super) fn reserve(&mut self, now: Timestamp, trigger: &Trigger, permit: Permit) {
        if permit.is_empty() || trigger.is_obsolete() {
            return self.leave(trigger.consumer(), &permit);
        }
        let reservation = Reservation {
            permit,
            trigger: trigger.clone(),
            since: now,
        };
        self.reserved
            .insert(trigger.version.name.clone(), reservation);
    }
}
