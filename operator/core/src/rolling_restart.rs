//! Rolling restarts: decides which replicas of an app may restart their daprd runtime.
//!
//! A sidecar applies a changed Configuration, `HTTPEndpoint` or Resiliency by restarting its
//! runtime. It serves no requests during the restart. The operator therefore notifies the replicas
//! of an app in batches. A batch is a quarter of the replicas, but at least one replica. The next
//! batch starts when the previous batch has reconnected and is reachable again.
//!
//! ```text
//!        a change           notified               reconnected                settled
//! Ready ---------> Waiting ---------> Restarting ----------------> Settling ----------> Ready
//!                                         |  stays connected, or the restart times out    ^
//!                                         +-----------------------------------------------+
//! ```
//!
//! Each operator replica knows only the sidecars that are connected to it. If an app also has
//! sidecars on other operator replicas, the operators take turns based on the wall clock. See
//! [`TimeSlot`].

use std::net::SocketAddr;
use std::time::Duration;

/// Delay before a replica is notified, so that all resources from one `kubectl apply` cause a
/// single restart.
pub const BATCH_DELAY: Duration = Duration::from_secs(1);

/// How long the operator waits for a notified sidecar to close its streams. A restarting sidecar
/// closes its streams immediately. If a sidecar is still connected after this time, it did not
/// restart and can be notified of the next change.
const DISCONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// Maximum time to wait for a notified sidecar to reconnect. This allows for an app that delays its
/// sidecar's shutdown, and for component initialization.
const RESTART_TIMEOUT: Duration = Duration::from_mins(1);

/// Upper bound on the duration of a rolling restart of all replicas of an app.
///
/// A sidecar that connects may have missed any change from within this period. The operator that
/// previously served the sidecar may have exited before sending the change.
pub const MAX_ROLLING_RESTART: Duration = Duration::from_mins(10);

/// Time for callers to reconnect to a replica after it has restarted.
const SETTLE_TIME: Duration = Duration::from_secs(10);

/// Longest restart that does not make a replica unready. If a restart takes longer, the replica
/// fails its readiness probe and is temporarily removed from DNS.
const MAX_READY_DOWNTIME: Duration = Duration::from_secs(5);

/// Time that a replica needs to reappear in DNS and in DNS caches after being unready.
const DNS_SETTLE_TIME: Duration = Duration::from_secs(30);

/// Divisor for the number of replicas that may restart at the same time. With a value of 4, a
/// quarter of an app's replicas may be unavailable at a time.
const REPLICAS_PER_RESTART: usize = 4;

/// Length of the time slot in which one operator replica may restart sidecars. A slot covers one
/// restart plus `SETTLE_TIME`. Sidecars are notified only during the first `NOTIFY_WINDOW` of a
/// slot.
const SLOT: Duration = Duration::from_secs(15);
const NOTIFY_WINDOW: Duration = Duration::from_secs(5);

/// The recurring time slot in which one operator replica may trigger sidecar restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeSlot {
    /// Zero-based index of this operator replica.
    pub index: usize,
    /// Total number of operator replicas.
    pub count: usize,
}

/// The replicas of one app that are connected to this operator or expected to reconnect.
#[derive(Debug, Default)]
pub struct Replicas(Vec<Replica>);

/// A sidecar, identified by the remote address of its connection.
#[derive(Debug)]
struct Replica {
    address: SocketAddr,
    streams: usize,
    connected: Duration,
    /// When this operator last notified the sidecar of a change.
    notified: Option<Duration>,
    /// When a restart was last requested for a new change. Replayed changes do not count.
    fresh_change_at: Option<Duration>,
    state: State,
}

/// The restart state of a replica. Times are measured from an arbitrary fixed origin.
#[derive(Clone, Copy, Debug)]
enum State {
    Ready,
    Waiting { since: Duration },
    Restarting { since: Duration, until: Duration },
    Settling { until: Duration },
}

// === impl Replicas ===

impl Replicas {
    /// Records a new stream. If a new connection has the IP address of a restarting replica, that
    /// replica is assumed to have reconnected.
    ///
    /// If the replica has reconnected after a restart, returns the time at which it was notified.
    /// The replica has read all resources that existed at that time.
    pub fn open(&mut self, address: SocketAddr, now: Duration) -> Option<Duration> {
        if let Some(replica) = self.find(address) {
            replica.streams += 1;
            return replica.notified;
        }
        let before = self.0.iter().position(|replica| {
            let is_restarting = matches!(replica.state, State::Restarting { .. });
            is_restarting && replica.address.ip() == address.ip()
        });
        let notified = before.and_then(|index| self.0.swap_remove(index).notified);
        self.0.push(Replica {
            address,
            streams: 1,
            connected: now,
            notified,
            fresh_change_at: None,
            state: notified.map_or(State::Ready, |at| State::settling(at, now)),
        });
        notified
    }

    /// Records that a stream has closed. A sidecar that disconnects after a notification is
    /// restarting, so it gets the full `RESTART_TIMEOUT` to reconnect.
    pub fn close(&mut self, address: SocketAddr) {
        if let Some(replica) = self.find(address) {
            replica.streams = replica.streams.saturating_sub(1);
            if let State::Restarting { since, until } = &mut replica.state {
                *until = *since + RESTART_TIMEOUT;
            }
        }
        self.remove_gone();
    }

    /// Returns true if the replica may restart now to apply a change. In that case, also marks the
    /// replica as notified. Call this method at least once per [`BATCH_DELAY`] for each pending
    /// change.
    ///
    /// New changes have priority. A replayed change (`may_be_known`) waits while any replica has a
    /// new change pending. Otherwise many replayed changes could use up the chances to restart,
    /// which are rare when several operators share the time slots.
    pub fn may_restart(&mut self, address: SocketAddr, now: Duration, may_be_known: bool) -> bool {
        self.advance(now);
        let max_unavailable = (self.0.len() / REPLICAS_PER_RESTART).max(1);
        let is_one_more_allowed = self
            .0
            .iter()
            .filter(|replica| replica.is_unavailable())
            .count()
            < max_unavailable;
        let has_to_yield =
            may_be_known && self.0.iter().any(|replica| replica.has_fresh_change(now));
        let Some(replica) = self.find(address) else {
            return true;
        };
        if !may_be_known {
            replica.fresh_change_at = Some(now);
        }
        let may_restart = !has_to_yield && replica.poll_turn(now, is_one_more_allowed);
        if may_restart {
            replica.notified = Some(now);
            replica.state = State::restarting(now, may_be_known);
        }
        may_restart
    }

    /// Returns the number of replicas that were certainly not notified by another operator
    /// recently.
    ///
    /// Disconnected replicas are not counted, because they may have reconnected to another
    /// operator. Replicas that have just connected are not counted either, because another operator
    /// may have restarted them.
    pub fn count(&self, now: Duration) -> usize {
        let is_here =
            |replica: &&Replica| replica.streams > 0 && now >= replica.connected + SETTLE_TIME;
        self.0.iter().filter(is_here).count()
    }

    /// Returns true if no replica is connected or expected to reconnect.
    pub fn is_empty(&mut self, now: Duration) -> bool {
        self.advance(now);
        self.0.is_empty()
    }

    fn advance(&mut self, now: Duration) {
        for replica in &mut self.0 {
            if let State::Restarting { until, .. } | State::Settling { until } = replica.state
                && now >= until
            {
                replica.state = State::Ready;
            }
        }
        self.remove_gone();
    }

    /// Removes disconnected replicas. Restarting replicas are kept, because they are expected to
    /// reconnect.
    fn remove_gone(&mut self) {
        let is_expected = |replica: &Replica| matches!(replica.state, State::Restarting { .. });
        self.0
            .retain(|replica| replica.streams > 0 || is_expected(replica));
    }

    fn find(&mut self, address: SocketAddr) -> Option<&mut Replica> {
        self.0.iter_mut().find(|replica| replica.address == address)
    }
}

// === impl TimeSlot ===

impl TimeSlot {
    /// Returns true if the operator that owns this slot may notify sidecars at `now`. `now` is the
    /// time since the Unix epoch. Slots do not overlap, so operators need no coordination.
    pub fn may_notify(self, now: Duration) -> bool {
        let number = now.as_secs() / SLOT.as_secs();
        let since = now.as_secs() % SLOT.as_secs();
        let index = usize::try_from(number).unwrap_or_default() % self.count.max(1);
        self.count < 2 || (index == self.index && since < NOTIFY_WINDOW.as_secs())
    }
}

// === impl Replica ===

impl Replica {
    /// Returns true if it is this replica's turn to restart. The first call starts the batch delay.
    fn poll_turn(&mut self, now: Duration, is_one_more_allowed: bool) -> bool {
        match self.state {
            State::Ready => {
                self.state = State::Waiting { since: now };
                false
            }
            State::Waiting { since } => now >= since + BATCH_DELAY && is_one_more_allowed,
            State::Restarting { since, .. } => now >= since + DISCONNECT_TIMEOUT,
            State::Settling { .. } => false,
        }
    }

    /// Returns true if a new change is pending for this replica. Replayed changes do not count.
    fn has_fresh_change(&self, now: Duration) -> bool {
        self.fresh_change_at
            .is_some_and(|at| now < at + BATCH_DELAY)
    }

    /// Returns true if callers may be unable to reach this replica.
    const fn is_unavailable(&self) -> bool {
        matches!(
            self.state,
            State::Restarting { .. } | State::Settling { .. }
        )
    }
}

// === impl State ===

impl State {
    /// Returns the state of a replica that was just notified. For a replayed change, the state
    /// expires after `DISCONNECT_TIMEOUT`. The full `RESTART_TIMEOUT` then applies only if the
    /// replica disconnects.
    fn restarting(since: Duration, may_be_known: bool) -> Self {
        let wait = if may_be_known {
            DISCONNECT_TIMEOUT
        } else {
            RESTART_TIMEOUT
        };
        let until = since + wait;
        Self::Restarting { since, until }
    }

    fn settling(notified: Duration, now: Duration) -> Self {
        let is_in_dns = now.saturating_sub(notified) <= MAX_READY_DOWNTIME;
        let wait = if is_in_dns {
            SETTLE_TIME
        } else {
            DNS_SETTLE_TIME
        };
        Self::Settling { until: now + wait }
    }
}

#[cfg(test)]
mod tests;
