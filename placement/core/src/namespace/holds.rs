//! Holds keep the actors of an unreachable host from being activated elsewhere (docs/adr/0014).
//!
//! A sidecar serves its last table until it notices that its stream has ended, which can take
//! hours. While such a host is held, the ring of each of its actor types stays as that host knows
//! it, so all sidecars agree on the owner of each actor.

use std::{collections::BTreeMap, sync::Arc};

use super::{Command, Namespace, Now, Release};
use crate::stream::StreamId;

/// The maximum length of `host:port` in bytes: a DNS name, a colon and five digits.
const MAX_ADDRESS_BYTES: usize = 253 + 6;

/// The held hosts of a namespace.
#[derive(Debug, Default)]
pub(super) struct Holds {
    by_name: BTreeMap<String, Hold>,
    /// The number of held hosts of each actor type. These types are frozen in the table.
    per_type: BTreeMap<Arc<str>, usize>,
}

#[derive(Debug)]
struct Hold {
    types: Vec<Arc<str>>,
    expires: Now,
}

// === impl Holds ===

impl Holds {
    pub(super) fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    pub(super) fn contains(&self, name: &str) -> bool {
        self.by_name.contains_key(name)
    }

    /// Returns when the first hold expires.
    pub(super) fn deadline(&self) -> Option<Now> {
        self.by_name.values().map(|hold| hold.expires).min()
    }
}

// === impl Namespace ===

impl Namespace {
    /// Holds the host of a stream that ended without the sidecar's knowledge. Returns true if a
    /// hold began.
    pub(super) fn hold_stream(&mut self, stream: StreamId, now: Now) -> bool {
        let Some(name) = self.members.name_unless_reconnected(stream) else {
            return false;
        };
        let name = name.to_owned();
        let is_held = self.hold(&name, now);
        if is_held {
            self.watch(name);
        }
        is_held
    }

    /// Asks the shell to watch a held host.
    pub(super) fn watch(&mut self, name: String) {
        let is_verified = self.settled.is_verified(&name);
        self.commands.push(Command::Hold { name, is_verified });
    }

    /// Freezes the rings that contain the host in the settled table. Returns true if a hold began.
    ///
    /// A later table needs no hold: a sidecar blocks the types that it changed until the UNLOCK.
    pub(super) fn hold(&mut self, name: &str, now: Now) -> bool {
        let timeout = self.settings.unreachable_host_timeout;
        let may_serve = is_address(name) && self.settled.fits_in_a_message();
        if timeout.is_zero() || !may_serve || self.holds.contains(name) {
            return false;
        }
        let types = self.settled.types_of(name);
        if types.is_empty() {
            return false;
        }
        for actor_type in &types {
            let count = self.holds.per_type.entry(Arc::clone(actor_type));
            let count = count.or_default();
            *count += 1;
            if *count == 1 {
                self.hosts.freeze(actor_type, self.settled.ring(actor_type));
            }
        }
        let expires = now.saturating_add(timeout);
        let hold = Hold { types, expires };
        self.holds.by_name.insert(name.into(), hold);
        true
    }

    /// Ends the hold of a host, if there is one. A type thaws with its last held host.
    pub(super) fn release(&mut self, name: &str, cause: Release) {
        let Some((name, hold)) = self.holds.by_name.remove_entry(name) else {
            return;
        };
        let before = self.hosts.table().content();
        for actor_type in hold.types {
            let others = self.holds.per_type.remove(&actor_type).unwrap_or(1) - 1;
            if others == 0 {
                self.hosts.thaw(&actor_type);
            } else {
                self.holds.per_type.insert(actor_type, others);
            }
        }
        self.changes += u64::from(self.hosts.table().content() != before);
        self.commands.push(Command::Release { name, cause });
    }

    pub(super) fn release_expired(&mut self, now: Now) {
        let holds = self.holds.by_name.iter();
        let expired = holds.filter(|(_, hold)| hold.expires <= now);
        for name in expired.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            self.release(&name, Release::Expired);
        }
    }
}

/// Returns true if the name is `host:port`. Sidecars cannot call a client with any other name.
fn is_address(name: &str) -> bool {
    let port = name.rsplit_once(':').map(|(_, port)| port.parse::<u16>());
    name.len() <= MAX_ADDRESS_BYTES && matches!(port, Some(Ok(_)))
}
