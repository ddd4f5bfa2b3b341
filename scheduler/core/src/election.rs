//! Decides when a replica takes the lease in a store that has one leader.
//!
//! No clock is compared with another clock. The leader counts its term from the moment at which it
//! sent a renewal. A standby counts from the moment at which it first read that renewal.

mod peers;
mod watermark;

use std::time::Duration;

pub use self::{
    peers::{Peers, Standing},
    watermark::{Loss, Watermark},
};

/// Interval at which the leader renews the lease.
pub const RENEW_INTERVAL: Duration = Duration::from_secs(2);
/// Time for which the leader may fire jobs after it has sent a successful renewal.
pub const TERM: Duration = Duration::from_secs(8);
/// Time after which a standby takes a lease that has not changed.
pub const EXPIRY: Duration = Duration::from_secs(10);

/// The lease as it is stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lease {
    /// A random number that the first scheduler has stored. Copies of the database share it.
    pub installation: i64,
    /// Text that differs between copies of the database, but not between a server and its standbys.
    pub location: String,
    /// Increases each time that a replica takes the lease.
    pub epoch: i64,
    /// Increases each time that the lease is taken, renewed or released.
    pub renewals: i64,
    /// The value of `renewals` at the first renewal after the last write to a job, or 0.
    pub last_write: i64,
    /// A random number that identifies the holder's process.
    pub token: i64,
    /// The address that the holder advertises, or `None` if the lease is released.
    pub address: Option<String>,
}

/// What a replica that is not the leader must do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision<'l> {
    /// Take the lease, unless it has changed since it was read.
    Acquire,
    /// Direct sidecars to the leader at this address.
    Follow(&'l str),
    /// Wait, and direct sidecars to this replica, because the leader seems to have died.
    StandIn,
    /// Wait for another replica to take the released lease.
    Wait,
    /// Wait, because another process with this replica's address has taken the lease from it.
    Conflict,
}

/// A replica that can become the leader.
#[derive(Debug)]
pub struct Candidate {
    token: i64,
    address: String,
    has_led: bool,
    /// The last lease that was read, and the time at which it was first read.
    seen: Option<(Lease, Duration)>,
    /// The lease of a leader that seems to have died. Its next renewal proves otherwise.
    suspected: Option<Lease>,
    /// The time until which this replica leaves a released lease to the others.
    yields_until: Duration,
}

// === impl Candidate ===

impl Candidate {
    /// Creates the candidate of a process with a random `token`.
    pub fn new(token: i64, address: String) -> Self {
        Self {
            token,
            address,
            has_led: false,
            seen: None,
            suspected: None,
            yields_until: Duration::ZERO,
        }
    }

    /// Decides what to do about a lease that was read just before `now`, which is a time on a
    /// monotonic clock.
    pub fn decide<'l>(&mut self, now: Duration, lease: &'l Lease) -> Decision<'l> {
        let since = match &self.seen {
            Some((seen, since)) if seen == lease => *since,
            _ => self.seen.insert((lease.clone(), now)).1,
        };
        let is_free = lease.token == self.token || now.saturating_sub(since) >= EXPIRY;
        let holder = if is_free {
            None
        } else {
            lease.address.as_deref()
        };
        match holder {
            None if now < self.yields_until => Decision::Wait,
            Some(_) if self.suspected.as_ref() == Some(lease) => Decision::StandIn,
            Some(address) if address != self.address => Decision::Follow(address),
            Some(_) if self.has_led => Decision::Conflict,
            // Two processes cannot listen at one address, so a holder with this replica's address
            // is the process that ran before it.
            _ => Decision::Acquire,
        }
    }

    /// Records that the holder of `lease` seems to have died. The lease must still expire.
    pub fn suspect(&mut self, lease: &Lease) {
        self.suspected = Some(lease.clone());
    }

    /// Records that this replica has released the lease because sidecars cannot reach it.
    pub fn yielded(&mut self, now: Duration) {
        self.yields_until = now + EXPIRY;
    }

    /// Records that this replica has taken the lease.
    pub fn elected(&mut self) {
        self.has_led = true;
    }

    /// Restarts the wait after an outage of the store, during which the leader could not renew.
    pub fn reconnected(&mut self) {
        self.seen = None;
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    const OWN_TOKEN: i64 = 1;

    fn candidate() -> Candidate {
        Candidate::new(OWN_TOKEN, "own".to_owned())
    }

    fn lease(token: i64, address: Option<&str>) -> Lease {
        Lease {
            token,
            address: address.map(str::to_owned),
            ..Lease::default()
        }
    }

    #[rstest]
    #[case::released(lease(2, None))]
    #[case::own(lease(OWN_TOKEN, Some("own")))]
    #[case::before_a_restart(lease(2, Some("own")))]
    fn takes_a_lease_at_once(#[case] lease: Lease) {
        assert_eq!(
            candidate().decide(Duration::ZERO, &lease),
            Decision::Acquire
        );
    }

    #[test]
    fn waits_until_the_lease_is_unchanged_for_longer_than_a_term() {
        let mut candidate = candidate();
        let mut lease = lease(2, Some("other"));
        let follow = Decision::Follow("other");
        assert_eq!(candidate.decide(Duration::ZERO, &lease), follow);
        assert_eq!(candidate.decide(TERM, &lease), follow);
        lease.renewals += 1;
        assert_eq!(candidate.decide(EXPIRY, &lease), follow);
        candidate.reconnected();
        assert_eq!(candidate.decide(2 * EXPIRY, &lease), follow);
        assert_eq!(candidate.decide(3 * EXPIRY, &lease), Decision::Acquire);
    }

    #[test]
    fn stands_in_for_a_suspected_leader_until_it_renews_or_its_lease_expires() {
        let mut candidate = candidate();
        let mut lease = lease(2, Some("other"));
        candidate.suspect(&lease);
        assert_eq!(candidate.decide(Duration::ZERO, &lease), Decision::StandIn);
        lease.renewals += 1;
        assert_eq!(candidate.decide(TERM, &lease), Decision::Follow("other"));
        candidate.suspect(&lease);
        assert_eq!(candidate.decide(2 * TERM, &lease), Decision::StandIn);
        assert_eq!(candidate.decide(TERM + EXPIRY, &lease), Decision::Acquire);
    }

    #[test]
    fn an_unreachable_leader_takes_its_lease_back_only_if_no_other_replica_does() {
        let mut candidate = candidate();
        candidate.yielded(Duration::ZERO);
        let released = lease(OWN_TOKEN, None);
        assert_eq!(candidate.decide(TERM, &released), Decision::Wait);
        assert_eq!(candidate.decide(EXPIRY, &released), Decision::Acquire);
    }

    #[test]
    fn two_processes_with_one_address_do_not_take_turns() {
        let mut candidate = candidate();
        candidate.elected();
        let lease = lease(2, Some("own"));
        assert_eq!(candidate.decide(Duration::ZERO, &lease), Decision::Conflict);
        assert_eq!(candidate.decide(EXPIRY, &lease), Decision::Acquire);
    }
}
