//! Lets this replica act as a follower of a Dapr leader. The follower stores no log entries,
//! because Dapr does not keep placement state in its Raft log.

use std::time::Duration;

use tokio::time::Instant;

use super::hashicorp::{APPEND_ENTRIES, Body, FIRST_TERM, REQUEST_PRE_VOTE, REQUEST_VOTE};

/// The state that determines how this replica responds to Dapr replicas.
#[derive(Debug, Default)]
pub(super) struct Follower {
    is_following: bool,
    /// The time at which the Trilby replicas last had a leader.
    left: Option<Instant>,
    /// The term of the last accepted request, and the time at which it was accepted.
    accepted: Option<(u64, Instant)>,
}

/// The time for which a Dapr leader may count this replica toward its majority. Dapr counts a
/// response for 2 s after it arrives (`LeaderLeaseTimeout` in `pkg/placement/internal/leadership`).
const DAPR_LEASE: Duration = Duration::from_millis(2500);
/// The maximum time for a Trilby leader's lease to expire and for the next leader to be elected.
const TRILBY_ELECTION_TIME: Duration = Duration::from_secs(6);

// === impl Follower ===

impl Follower {
    /// Creates a follower that accepts requests immediately.
    pub(super) fn following() -> Self {
        Self {
            is_following: true,
            ..Self::default()
        }
    }

    /// Starts accepting requests, unless the Trilby replicas recently had a leader.
    pub(super) fn follow(&mut self) {
        self.is_following = !self.has_left();
    }

    pub(super) fn is_following(&self) -> bool {
        self.is_following
    }

    /// Stops acting as a follower of Dapr's replicas. Called once Trilby's replicas have elected a
    /// leader.
    pub(super) fn leave(&mut self) {
        self.is_following = false;
        self.left = Some(Instant::now());
    }

    /// Returns true if the Trilby replicas have a leader, or may be about to elect the next one.
    pub(super) fn has_left(&self) -> bool {
        self.left
            .is_some_and(|time| time.elapsed() < TRILBY_ELECTION_TIME)
    }

    /// Records that the Dapr leader has stepped down.
    pub(super) fn forget_leader(&mut self) {
        self.accepted = None;
    }

    /// Returns the Raft term of the Dapr leader, if that leader may still count this replica toward
    /// its majority.
    pub(super) fn term(&self) -> Option<u64> {
        let (term, time) = self.accepted?;
        (time.elapsed() < DAPR_LEASE).then_some(term)
    }

    /// Handles a request from a Dapr replica, and returns the response if the request is accepted.
    /// If the result is `None`, the caller must not respond at all. Even a rejection would make a
    /// Dapr leader count this replica toward its majority.
    pub(super) fn handle_request(&mut self, kind: u8, request: &Body) -> Option<Body> {
        let current = self.term().unwrap_or(FIRST_TERM);
        let is_free = self.term().is_none() || request.leadership_transfer;
        let accepts = match kind {
            APPEND_ENTRIES => request.term > FIRST_TERM && request.term >= current,
            REQUEST_VOTE | REQUEST_PRE_VOTE => is_free && request.term > current,
            _ => false,
        };
        if !(accepts && self.is_following) {
            return None;
        }
        if kind != REQUEST_PRE_VOTE {
            self.accepted = Some((request.term, Instant::now()));
        }
        Some(Body {
            success: true,
            granted: true,
            ..Body::new(request.term)
        })
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use tokio::time::advance;

    use super::{super::hashicorp::TIMEOUT_NOW, *};

    fn following(term: u64) -> Follower {
        let mut follower = Follower::following();
        follower.handle_request(APPEND_ENTRIES, &Body::new(term));
        follower
    }

    #[rstest]
    #[case::current_leader(5, APPEND_ENTRIES, 5, false, true)]
    #[case::next_leader(5, APPEND_ENTRIES, 6, false, true)]
    #[case::previous_leader(5, APPEND_ENTRIES, 4, false, false)]
    #[case::trilby_leader(0, APPEND_ENTRIES, FIRST_TERM, false, false)]
    #[case::triggered_election(5, REQUEST_VOTE, 6, true, true)]
    #[case::second_vote_in_same_term(5, REQUEST_VOTE, 5, true, false)]
    #[case::vote_while_leader_is_known(5, REQUEST_VOTE, 6, false, false)]
    #[case::pre_vote_while_leader_is_known(5, REQUEST_PRE_VOTE, 6, false, false)]
    #[case::vote_without_leader(0, REQUEST_VOTE, 2, false, true)]
    #[case::pre_vote_without_leader(0, REQUEST_PRE_VOTE, 2, false, true)]
    #[case::unsupported_request(5, TIMEOUT_NOW, 6, true, false)]
    fn accepts_request_depending_on_kind_and_term(
        #[case] current: u64,
        #[case] kind: u8,
        #[case] term: u64,
        #[case] leadership_transfer: bool,
        #[case] accepted: bool,
    ) {
        let request = Body {
            leadership_transfer,
            ..Body::new(term)
        };
        let response = following(current).handle_request(kind, &request);
        assert_eq!(response.is_some(), accepted);
    }

    #[test]
    fn rejects_requests_before_following_and_after_leaving() {
        let mut left = following(5);
        left.leave();
        left.follow();
        for mut follower in [Follower::default(), left] {
            assert_eq!(follower.handle_request(APPEND_ENTRIES, &Body::new(5)), None);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn follows_dapr_again_if_trilby_elects_no_leader() {
        let mut follower = Follower::default();
        follower.leave();
        advance(TRILBY_ELECTION_TIME).await;
        follower.follow();
        assert!(
            follower
                .handle_request(REQUEST_VOTE, &Body::new(2))
                .is_some()
        );
    }

    #[tokio::test(start_paused = true)]
    async fn counts_toward_dapr_majority_until_lease_expires() {
        let mut follower = following(5);
        follower.leave();
        advance(Duration::from_secs(2)).await;
        assert_eq!(follower.term(), Some(5));
        advance(DAPR_LEASE).await;
        assert_eq!(follower.term(), None);
    }
}
