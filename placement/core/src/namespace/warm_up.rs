//! The wait of a new leader for the hosts of the previous leader, before the first round.

use std::{collections::BTreeSet, time::Duration};

use super::{Namespace, Now};
use crate::host::Host;

/// How long the warm-up continues after a host has arrived. This is the longest pause between two
/// connection attempts of daprd.
const QUIET_PERIOD: Duration = Duration::from_millis(750);
/// The maximum time by which arriving hosts extend the warm-up.
const MAX_EXTENSION: Duration = Duration::from_secs(8);

#[derive(Debug)]
pub(super) struct WarmUp {
    /// The names of the hosts that have not reconnected, or `None` if the hosts are unknown.
    missing: Option<BTreeSet<String>>,
    pub(super) ends: Now,
    latest_end: Now,
}

// === impl WarmUp ===

impl WarmUp {
    pub(super) fn new(missing: Option<BTreeSet<String>>, ends: Now) -> Self {
        Self {
            missing,
            ends,
            latest_end: ends.saturating_add(MAX_EXTENSION),
        }
    }

    /// Records the first message of a stream. Returns true if no host is missing any more.
    pub(super) fn arrive(&mut self, host: &Host, now: Now) -> bool {
        let is_awaited = match &mut self.missing {
            Some(missing) => missing.remove(&host.name),
            None => !host.entities.is_empty(),
        };
        if is_awaited {
            let quiet_until = now.saturating_add(QUIET_PERIOD);
            self.ends = quiet_until.clamp(self.ends, self.latest_end);
        }
        self.missing.as_ref().is_some_and(BTreeSet::is_empty)
    }
}

// === impl Namespace ===

impl Namespace {
    /// Ends the warm-up if its time is over, and reports the held hosts that are still missing.
    pub(super) fn end_warm_up_if_due(&mut self, now: Now) {
        let ended = self.warm_up.take_if(|warm_up| warm_up.ends <= now);
        let missing = ended.and_then(|warm_up| warm_up.missing);
        for name in missing.into_iter().flatten() {
            if self.holds.contains(&name) {
                self.watch(name);
            }
        }
    }
}
