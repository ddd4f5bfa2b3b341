//! A *hold* prevents the actors of an unreachable host from being activated elsewhere
//! (docs/adr/0014).
//!
//! A sidecar uses its last table until it notices that its stream has closed, or until its lease
//! expires. While such a host is held, it stays in the hash rings of its actor types, and no host
//! joins these rings. No other sidecar can therefore own one of its actors.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use super::{Command, Namespace, Now, Release};
use crate::stream::StreamId;

/// The maximum length of `host:port` in bytes: a DNS name, a colon and five digits.
const MAX_ADDRESS_BYTES: usize = 253 + 6;

/// Hosts without a lease keep an actor type frozen for at most this many timeouts, however many
/// holds overlap.
const MAX_TIMEOUTS: u32 = 2;

/// The held hosts of a namespace: hosts that are unreachable but keep their actors.
#[derive(Debug, Default)]
pub(super) struct Holds {
    by_name: BTreeMap<String, Hold>,
    /// The latest end of the timeouts of each frozen actor type.
    thaw_times: BTreeMap<Arc<str>, Now>,
}

#[derive(Debug)]
struct Hold {
    types: Vec<Arc<str>>,
    expires: Now,
    has_lease: bool,
}

// === impl Holds ===

impl Holds {
    pub(super) fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    pub(super) fn contains(&self, name: &str) -> bool {
        self.by_name.contains_key(name)
    }

    /// Returns the time at which the earliest hold expires.
    pub(super) fn deadline(&self) -> Option<Now> {
        self.by_name.values().map(|hold| hold.expires).min()
    }
}

// === impl Namespace ===

impl Namespace {
    /// Lets the host of a closed stream keep its actors (a *hold*). Call this if the sidecar may
    /// still run them. Returns true if a new hold started.
    pub(super) fn hold_stream(&mut self, stream: StreamId, is_lost: bool, now: Now) -> bool {
        let Some(name) = self.members.name_unless_reconnected(stream) else {
            return false;
        };
        let name = name.to_owned();
        let is_held = self.hold(&name, self.leases.time_to_stop(stream), now);
        if is_held {
            self.watch(name, is_lost);
        }
        is_held
    }

    /// Emits a command to watch an unreachable host. The watch detects when the host's process no
    /// longer exists.
    pub(super) fn watch(&mut self, name: String, is_lost: bool) {
        let is_verified = self.settled.is_verified(&name);
        self.commands.push(Command::Hold {
            name,
            is_verified,
            is_lost,
        });
    }

    /// Lets a host keep its actors (a *hold*), and returns true if a new hold started. Each hash
    /// ring that contains the host is frozen. The frozen rings come from the last table that all
    /// sidecars acknowledged.
    ///
    /// Newer tables can be ignored, because no sidecar uses their changes yet. Sidecars block each
    /// changed actor type until they receive the UNLOCK.
    ///
    /// `time_to_stop` is the time after which a host with a lease has stopped its actors.
    pub(super) fn hold(&mut self, name: &str, time_to_stop: Option<Duration>, now: Now) -> bool {
        let timeout = self.settings.unreachable_host_timeout;
        let may_serve = is_address(name) && self.settled.fits_in_a_message();
        if timeout.is_zero() || !may_serve || self.holds.contains(name) {
            return false;
        }
        let types = self.settled.types_of(name);
        if types.is_empty() {
            return false;
        }
        let mut expires = now.saturating_add(timeout);
        let latest = now.saturating_add(timeout.saturating_mul(MAX_TIMEOUTS));
        for actor_type in &types {
            self.hosts
                .hold(actor_type, name, self.settled.ring(actor_type));
            let thaw_time = self.holds.thaw_times.entry(Arc::clone(actor_type));
            expires = expires.min(*thaw_time.or_insert(latest));
        }
        let hold = Hold {
            types,
            expires: expires.max(now.saturating_add(time_to_stop.unwrap_or_default())),
            has_lease: time_to_stop.is_some(),
        };
        self.holds.by_name.insert(name.into(), hold);
        true
    }

    /// Stops reserving actors for an unreachable host. Does nothing if no actors are reserved for
    /// the host. Hosts can join the ring of an actor type again once all unreachable hosts of that
    /// type are released.
    pub(super) fn release(&mut self, name: &str, cause: Release) {
        let Some((name, hold)) = self.holds.by_name.remove_entry(name) else {
            return;
        };
        let before = self.hosts.table().content();
        for actor_type in hold.types {
            self.hosts.release(&actor_type, &name);
            if !self.hosts.table().is_frozen(&actor_type) {
                self.holds.thaw_times.remove(&actor_type);
            }
        }
        self.changes += u64::from(self.hosts.table().content() != before);
        self.commands.push(Command::Release { name, cause });
    }

    pub(super) fn release_expired(&mut self, now: Now) {
        let holds = self.holds.by_name.iter();
        let expired = holds.filter(|(_, hold)| hold.expires <= now);
        let expired = expired.map(|(name, hold)| (name.clone(), hold.has_lease));
        for (name, has_lease) in expired.collect::<Vec<_>>() {
            let cause = if has_lease {
                Release::Stopped
            } else {
                Release::Expired
            };
            self.release(&name, cause);
        }
    }
}

/// Returns true if the name has the form `host:port`. Sidecars can reach only clients whose names
/// have this form.
fn is_address(name: &str) -> bool {
    let port = name.rsplit_once(':').map(|(_, port)| port.parse::<u16>());
    name.len() <= MAX_ADDRESS_BYTES && matches!(port, Some(Ok(_)))
}
