//! What a replica knows about the other replicas without the database.
//!
//! The lease cannot show that the leader uses another copy of the database, that the leader is
//! unreachable, or who leads while this replica has no database. Replicas therefore also probe each
//! other. All times are durations since an arbitrary start of a monotonic clock.

use std::{collections::BTreeMap, time::Duration};

use super::EXPIRY;

/// Time after which a replica that does not respond is forgotten.
const RETENTION: Duration = Duration::from_secs(30);
/// Maximum number of known replicas. Without mTLS, any client can claim to be one.
const MAX_PEERS: usize = 32;

/// A replica's part in the election, as it reports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// The replica neither holds the lease nor is about to take it.
    Follower,
    /// The replica is about to take the lease in its database.
    Candidate,
    /// The replica holds the lease in its database, and its term has not expired.
    Leader,
}

/// The other replicas, by address.
#[derive(Debug, Default)]
pub struct Peers(BTreeMap<String, Peer>);

#[derive(Debug)]
struct Peer {
    /// The time of the last response, or the time at which the replica became known.
    heard: Duration,
    /// The time at which the last completed probe was sent.
    probed: Duration,
    /// The response to that probe, or `None` if there was none.
    standing: Option<Standing>,
}

impl Peers {
    /// Adds a replica. Returns true if it was unknown.
    pub fn learn(&mut self, now: Duration, address: &str) -> bool {
        let is_new = self.0.len() < MAX_PEERS && !self.0.contains_key(address);
        if is_new {
            let peer = Peer {
                heard: now,
                probed: Duration::ZERO,
                standing: None,
            };
            self.0.insert(address.to_owned(), peer);
        }
        is_new
    }

    /// Records the result of a probe that was sent at `sent`, unless a later probe has completed.
    pub fn record(&mut self, sent: Duration, address: &str, standing: Option<Standing>) {
        if let Some(peer) = self.0.get_mut(address).filter(|peer| peer.probed <= sent) {
            peer.probed = sent;
            peer.standing = standing;
            if standing.is_some() {
                peer.heard = sent;
            }
        }
    }

    /// Forgets the replicas that have not responded for a long time.
    pub fn forget_silent(&mut self, now: Duration) {
        self.0.retain(|_, peer| now < peer.heard + RETENTION);
    }

    /// Returns the addresses of all known replicas.
    pub fn addresses(&self) -> Vec<String> {
        self.0.keys().cloned().collect()
    }

    /// Returns the addresses of the replicas that have responded to their last probe.
    pub fn responsive(&self) -> Vec<String> {
        let responsive = self.0.iter().filter(|(_, peer)| peer.standing.is_some());
        responsive.map(|(address, _)| address.clone()).collect()
    }

    /// Returns the address of a replica that has reported that it is the leader.
    pub fn leader(&self) -> Option<&str> {
        let is_leader = |(_, peer): &(_, &Peer)| peer.standing == Some(Standing::Leader);
        self.0.iter().find(is_leader).map(|(address, _)| &**address)
    }

    /// Returns true if a replica has not responded for as long as a lease lasts.
    pub fn is_silent(&self, now: Duration, address: &str) -> bool {
        let peer = self.0.get(address);
        peer.is_some_and(|peer| now >= peer.heard + EXPIRY)
    }

    /// Returns true if a replica may have become the leader without this replica's knowledge.
    pub fn may_hide_a_leader(&self, now: Duration) -> bool {
        self.leader().is_none() && self.0.keys().any(|address| self.is_silent(now, address))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Duration = Duration::from_secs(1);

    fn two_peers() -> Peers {
        let mut peers = Peers::default();
        assert!(peers.learn(START, "a") && peers.learn(START, "b"));
        peers
    }

    #[test]
    fn only_a_silent_replica_can_hide_a_leader() {
        let mut peers = two_peers();
        let later = START + EXPIRY;
        peers.record(later, "a", Some(Standing::Follower));
        assert!(peers.may_hide_a_leader(later));
        peers.record(later, "b", Some(Standing::Follower));
        assert!(!peers.may_hide_a_leader(later));

        peers.record(later + EXPIRY, "a", Some(Standing::Leader));
        assert!(!peers.may_hide_a_leader(later + EXPIRY));
        assert_eq!(peers.leader(), Some("a"));
    }

    #[test]
    fn a_late_response_does_not_bring_back_a_previous_leader() {
        let mut peers = two_peers();
        peers.record(2 * START, "a", Some(Standing::Follower));
        peers.record(START, "a", Some(Standing::Leader));
        assert_eq!(peers.leader(), None);
    }

    #[test]
    fn a_removed_replica_is_not_passed_on_and_is_then_forgotten() {
        let mut peers = two_peers();
        peers.record(RETENTION, "a", Some(Standing::Follower));
        peers.record(RETENTION, "b", None);
        assert!(!peers.learn(RETENTION, "b"));
        assert_eq!(peers.responsive(), ["a"]);
        peers.forget_silent(START + RETENTION);
        assert_eq!(peers.addresses(), ["a"]);
    }
}
