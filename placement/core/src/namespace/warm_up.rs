//! The warm-up of a new leader. Before its first dissemination round, the leader waits for the
//! hosts of the previous leader to reconnect.

use std::{collections::BTreeSet, time::Duration};

use super::{Namespace, Now};
use crate::host::Host;

/// How long a new leader keeps waiting for more hosts after a host has connected. This time equals
/// daprd's longest delay between two connection attempts.
const QUIET_PERIOD: Duration = Duration::from_millis(750);
/// The maximum extra time that a new leader waits while hosts keep connecting.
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

    /// Records that a host has connected, given the first message of its stream. Returns true if
    /// all expected hosts have now reconnected.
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
    /// Ends the new leader's wait for hosts if the deadline has passed. Then starts watching the
    /// held hosts that have not reconnected.
    pub(super) fn end_warm_up_if_due(&mut self, now: Now) {
        let ended = self.warm_up.take_if(|warm_up| warm_up.ends <= now);
        let missing = ended.and_then(|warm_up| warm_up.missing);
        for name in missing.into_iter().flatten() {
            if self.holds.contains(&name) {
                self.watch(name, true);
            }
        }
    }
}
