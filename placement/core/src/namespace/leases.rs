//! A *lease* makes a sidecar stop its actors when it no longer hears from the leader (docs/adr/0014).
//!
//! Each LOCK restarts a timer in daprd. When that timer expires, daprd closes its stream, drains the
//! calls in progress, and deactivates its actors. The leader therefore repeats the LOCK, and knows
//! when a sidecar that it has lost must have stopped.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use super::{Command, Namespace, Now};
use crate::{
    order::{Order, Step},
    stream::StreamId,
};

const RENEWAL_INTERVAL: Duration = Duration::from_secs(3);
/// Allows for orders in transit, and for the deactivation of the actors.
const MARGIN: Duration = Duration::from_secs(2);

/// The leases of a namespace's registered streams.
#[derive(Debug, Default)]
pub(super) struct Leases {
    by_stream: BTreeMap<StreamId, Lease>,
    next_renewal: Now,
}

#[derive(Debug)]
struct Lease {
    duration: Duration,
    /// The send time of the last renewal that the sidecar has acknowledged.
    confirmed: Now,
    /// The send time of the renewal that the sidecar has not acknowledged yet.
    pending: Option<Now>,
    /// True from an UPDATE until the sidecar has acknowledged it, or a later order.
    is_updating: bool,
}

/// Returns the time within which a sidecar stops its actors after it has received its last order.
///
/// daprd drains calls for less than the lease's duration. It does so after the lease has expired, and
/// for an UPDATE, during which its timer does not run.
pub(super) fn time_to_stop(duration: Duration, is_updating: bool) -> Duration {
    let drains = if is_updating { 2 } else { 1 };
    duration.saturating_mul(1 + drains).saturating_add(MARGIN)
}

// === impl Leases ===

impl Leases {
    pub(super) fn is_empty(&self) -> bool {
        self.by_stream.is_empty()
    }

    pub(super) fn deadline(&self) -> Option<Now> {
        (!self.is_empty()).then_some(self.next_renewal)
    }

    /// Gives a stream a lease. Of two durations, the longer one is safe.
    pub(super) fn grant(&mut self, stream: StreamId, duration: Duration, now: Now) {
        if self.is_empty() {
            self.next_renewal = now.saturating_add(RENEWAL_INTERVAL);
        }
        let lease = self.by_stream.entry(stream).or_insert(Lease {
            duration,
            confirmed: now,
            pending: None,
            is_updating: false,
        });
        lease.duration = lease.duration.max(duration);
    }

    /// Returns true if the stream had a lease.
    pub(super) fn remove(&mut self, stream: StreamId) -> bool {
        self.by_stream.remove(&stream).is_some()
    }

    /// Records that the sidecar has acknowledged a LOCK.
    pub(super) fn confirm(&mut self, stream: StreamId) {
        if let Some(lease) = self.by_stream.get_mut(&stream) {
            lease.confirmed = lease.pending.take().unwrap_or(lease.confirmed);
        }
    }

    pub(super) fn begin_update(&mut self) {
        for lease in self.by_stream.values_mut() {
            lease.is_updating = true;
        }
    }

    pub(super) fn end_update(&mut self, stream: StreamId) {
        if let Some(lease) = self.by_stream.get_mut(&stream) {
            lease.is_updating = false;
        }
    }

    /// Returns true if the stream's lease may have expired. A sidecar that closes such a stream is
    /// not exiting, and may still be draining calls.
    pub(super) fn may_have_expired(&self, stream: StreamId, now: Now) -> bool {
        let lease = self.by_stream.get(&stream);
        lease.is_some_and(|lease| lease.confirmed.saturating_add(lease.duration) <= now)
    }

    /// Returns [`time_to_stop`] for a stream, or `None` if it has no lease.
    pub(super) fn time_to_stop(&self, stream: StreamId) -> Option<Duration> {
        let lease = self.by_stream.get(&stream)?;
        Some(time_to_stop(lease.duration, lease.is_updating))
    }
}

// === impl Namespace ===

impl Namespace {
    /// Returns true if the stream has a lease. Its orders must then be sent as [`Step::with_lease`]
    /// describes.
    pub fn has_lease(&self, stream: StreamId) -> bool {
        self.leases.by_stream.contains_key(&stream)
    }

    /// Returns true if a closed stream must be held until its sidecar has exited or reconnected. After
    /// a reset of the connection, daprd still drains its calls.
    ///
    /// An exit is taken on trust if the pod is terminating, or if placement may not probe the address.
    pub(super) fn awaits_exit(&self, stream: StreamId) -> bool {
        let name = self.members.name_unless_reconnected(stream);
        self.has_lease(stream)
            && !self.hosts.is_terminating(stream)
            && name.is_some_and(|name| self.settled.is_verified(name))
    }

    /// Renews the leases if that is due. A stream has at most one renewal in transit, so that a
    /// retransmission cannot extend a lease that the leader has given up.
    pub(super) fn renew_leases(&mut self, now: Now) {
        if self.leases.deadline().is_none_or(|due| now < due) {
            return;
        }
        self.leases.next_renewal = now.saturating_add(RENEWAL_INTERVAL);
        let order = Order {
            step: Step::Renew,
            version: self.version,
        };
        for (&stream, lease) in &mut self.leases.by_stream {
            if lease.pending.is_none() {
                lease.pending = Some(now);
                self.commands.push(Command::Send { stream, order });
            }
        }
    }

    /// Grants or withdraws the leases of the sidecars that have this address. A sidecar often
    /// connects before its pod's address is known.
    pub(super) fn identify(&mut self, address: IpAddr, lease: Option<Duration>, now: Now) {
        let has_address = |name: &str| name.parse().is_ok_and(|at: SocketAddr| at.ip() == address);
        for host in self.waiting.values_mut() {
            if has_address(&host.name) {
                host.lease = lease;
            }
        }
        for stream in self.members.named(has_address) {
            match lease {
                Some(duration) => self.leases.grant(stream, duration, now),
                // Only a round ends the last LOCK, which blocks the calls of an older daprd.
                None => self.changes += u64::from(self.leases.remove(stream)),
            }
        }
    }
}
