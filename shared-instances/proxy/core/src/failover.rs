//! Decides which replica a relay calls, and when it leaves one.
//!
//! A relay has one *current* replica, as a pod has one sidecar. It searches for another when the
//! [heartbeats](crate::heartbeat) of that replica stop, or report that it is going away.

use std::{net::IpAddr, time::Duration};

use crate::{age, heartbeat::Status};

/// Time without a heartbeat after which new calls go to another replica.
pub const SILENCE: Duration = Duration::from_millis(1500);

/// Time without a heartbeat after which open streams move too. That repeats the work in progress, so a
/// replica that is only slow for a moment keeps them.
const STREAM_SILENCE: Duration = Duration::from_secs(5);

/// Heartbeats that end after this long a silence have reached the TCP timeout, so the calls in flight
/// fail. A replica that stops gracefully sends heartbeats until their end, and completes its calls.
pub const LOST_SILENCE: Duration = Duration::from_secs(8);

/// Approximate interval at which a relay lets the Service choose its replica again, so that new
/// replicas get their share of the pods.
const REBALANCE_INTERVAL: Duration = Duration::from_mins(1);

/// Delay between the first attempts of a search. An attempt does not wait for the previous one.
const MIN_ATTEMPT_DELAY: Duration = Duration::from_millis(100);
const MAX_ATTEMPT_DELAY: Duration = Duration::from_millis(500);
/// Number of attempts after which the delay grows.
const ATTEMPTS_PER_DELAY: u32 = 20;

/// What a relay knows about a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Health {
    /// The replica takes calls.
    Up,
    /// The replica takes calls until another one does.
    Draining,
    /// The heartbeats have stopped, and may resume.
    Silent,
    /// daprd has exited, or the connection is lost. The streams on this replica have ended.
    Gone,
}

/// Where a relay looks for a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Candidate {
    /// The instance's Service, which chooses a nearby replica.
    Service,
    /// The replica with this pod address.
    Peer(IpAddr),
}

/// The attempts since the health of the current replica has last changed.
#[derive(Debug)]
pub struct Search {
    health: Health,
    attempts: u32,
}

// === impl Health ===

impl Health {
    /// Returns true if calls may go to the replica.
    pub const fn takes_calls(self) -> bool {
        matches!(self, Self::Up | Self::Draining)
    }

    /// Returns true if a newly found replica becomes the current one. `is_same` is true if both have one
    /// address.
    pub const fn replaces(self, current: Self, is_same: bool) -> bool {
        match (self, current) {
            (Self::Up, Self::Up) => !is_same,
            (Self::Up, _) | (Self::Draining, Self::Silent | Self::Gone) => true,
            _ => false,
        }
    }

    /// Returns true if the streams on a replica must move, `silence` after its last heartbeat. They stay
    /// on a replica that may still work unless another one is up.
    pub fn ends_streams(self, silence: Duration, is_another_up: bool) -> bool {
        match self {
            Self::Up => false,
            Self::Draining => is_another_up,
            Self::Silent => is_another_up && silence >= STREAM_SILENCE,
            Self::Gone => true,
        }
    }
}

impl From<Status> for Health {
    fn from(status: Status) -> Self {
        match status {
            Status::Up => Self::Up,
            Status::Draining => Self::Draining,
            Status::Down => Self::Gone,
        }
    }
}

// === impl Search ===

impl Search {
    /// Starts a search while the current replica has this health.
    pub const fn new(health: Health) -> Self {
        Self {
            health,
            attempts: 0,
        }
    }

    /// Returns the time until the next attempt. `random` can be any random number.
    pub fn delay(&self, random: u64) -> Duration {
        match (self.health, self.attempts) {
            (Health::Up, _) => age::lifetime(REBALANCE_INTERVAL, random).unwrap_or_default(),
            (_, 0) => Duration::ZERO,
            (_, attempts) => {
                let delay = MIN_ATTEMPT_DELAY.saturating_mul(1 + attempts / ATTEMPTS_PER_DELAY);
                delay.min(MAX_ATTEMPT_DELAY)
            }
        }
    }

    /// Returns the candidate for the next attempt. The replicas that the last heartbeat has named come
    /// first, because the Service may still choose the lost one.
    pub fn attempt(&mut self, peers: &[IpAddr]) -> Candidate {
        let turn = self.attempts as usize % (peers.len() + 1);
        self.attempts = self.attempts.wrapping_add(1);
        match peers.get(turn) {
            Some(peer) if self.health != Health::Up => Candidate::Peer(*peer),
            _ => Candidate::Service,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Health::*, *};

    #[test]
    fn draining_replica_is_a_last_resort() {
        assert!(Up.replaces(Draining, false));
        assert!(Draining.replaces(Gone, false));
        assert!(!Draining.replaces(Draining, false));
        assert!(!Draining.replaces(Up, false));
        assert!(!Gone.replaces(Gone, false));
    }

    #[test]
    fn streams_stay_on_a_slow_replica_and_on_the_only_one() {
        assert!(!Silent.ends_streams(SILENCE, true));
        assert!(Silent.ends_streams(STREAM_SILENCE, true));
        assert!(!Silent.ends_streams(Duration::MAX, false));
        assert!(!Draining.ends_streams(Duration::ZERO, false));
        assert!(Draining.ends_streams(Duration::ZERO, true));
    }

    #[test]
    fn search_starts_at_once_with_the_peers_and_slows_down() {
        let peer = IpAddr::from([10, 0, 0, 1]);
        let mut search = Search::new(Silent);
        assert_eq!(search.delay(0), Duration::ZERO);
        let attempts = [(); 3].map(|()| search.attempt(&[peer]));
        let peer = Candidate::Peer(peer);
        assert_eq!(attempts, [peer, Candidate::Service, peer]);
        assert_eq!(search.delay(0), MIN_ATTEMPT_DELAY);
        for _ in 0..1_000 {
            assert_eq!(search.attempt(&[]), Candidate::Service);
        }
        assert_eq!(search.delay(0), MAX_ATTEMPT_DELAY);
    }

    #[test]
    fn only_the_service_moves_a_relay_whose_replica_is_up() {
        let mut search = Search::new(Up);
        assert!(search.delay(0) > REBALANCE_INTERVAL / 2);
        assert_eq!(search.attempt(&[[10, 0, 0, 1].into()]), Candidate::Service);
    }
}
