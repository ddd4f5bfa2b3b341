//! This replica as a follower of Dapr's leader. It stores no entries: Dapr's state is not in its log.

use std::time::Duration;

use tokio::time::Instant;

use super::hashicorp::{APPEND_ENTRIES, Body, FIRST_TERM, REQUEST_PRE_VOTE, REQUEST_VOTE};

/// What Dapr's replicas are answered.
#[derive(Debug, Default)]
pub(super) struct Follower {
    is_following: bool,
    /// When replicas of ours last had a leader.
    left: Option<Instant>,
    /// The term of the last request that was accepted, and when.
    accepted: Option<(u64, Instant)>,
}

/// Dapr's leader counts a response for 2 s from when it arrives (`LeaderLeaseTimeout` in
/// `pkg/placement/internal/leadership`).
const DAPR_LEASE: Duration = Duration::from_millis(2500);
/// Longer than the lease of a leader of ours, and the election of the next.
const OWN_ELECTION_TIME: Duration = Duration::from_secs(6);

// === impl Follower ===

impl Follower {
    /// One that accepts requests at once.
    pub(super) fn following() -> Self {
        Self {
            is_following: true,
            ..Self::default()
        }
    }

    /// Accepts requests from now on, unless it has just left.
    pub(super) fn follow(&mut self) {
        self.is_following = !self.has_left();
    }

    pub(super) fn is_following(&self) -> bool {
        self.is_following
    }

    /// Replicas of ours have a leader.
    pub(super) fn leave(&mut self) {
        (self.is_following, self.left) = (false, Some(Instant::now()));
    }

    /// Whether replicas of ours have a leader, or may be about to elect the next.
    pub(super) fn has_left(&self) -> bool {
        self.left
            .is_some_and(|time| time.elapsed() < OWN_ELECTION_TIME)
    }

    /// Dapr's leader is known to have stepped down.
    pub(super) fn forget_leader(&mut self) {
        self.accepted = None;
    }

    /// The term of the leader of Dapr's that may count this replica for its majority.
    pub(super) fn term(&self) -> Option<u64> {
        let (term, time) = self.accepted?;
        (time.elapsed() < DAPR_LEASE).then_some(term)
    }

    /// The response that accepts a request, or `None`: a leader would count a refusal too.
    pub(super) fn answer(&mut self, kind: u8, request: &Body) -> Option<Body> {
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
        follower.answer(APPEND_ENTRIES, &Body::new(term));
        follower
    }

    #[rstest]
    #[case::its_leader(5, APPEND_ENTRIES, 5, false, true)]
    #[case::the_next_leader(5, APPEND_ENTRIES, 6, false, true)]
    #[case::the_leader_before(5, APPEND_ENTRIES, 4, false, false)]
    #[case::a_leader_of_ours(0, APPEND_ENTRIES, FIRST_TERM, false, false)]
    #[case::a_triggered_election(5, REQUEST_VOTE, 6, true, true)]
    #[case::a_second_vote_in_a_term(5, REQUEST_VOTE, 5, true, false)]
    #[case::a_vote_against_its_leader(5, REQUEST_VOTE, 6, false, false)]
    #[case::a_pre_vote_against_its_leader(5, REQUEST_PRE_VOTE, 6, false, false)]
    #[case::a_vote_without_a_leader(0, REQUEST_VOTE, 2, false, true)]
    #[case::a_pre_vote_without_a_leader(0, REQUEST_PRE_VOTE, 2, false, true)]
    #[case::another_request(5, TIMEOUT_NOW, 6, true, false)]
    fn accepts(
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
        let response = following(current).answer(kind, &request);
        assert_eq!(response.is_some(), accepted);
    }

    #[test]
    fn accepts_nothing_before_it_follows_or_after_it_has_left() {
        let mut left = following(5);
        left.leave();
        left.follow();
        for mut follower in [Follower::default(), left] {
            assert_eq!(follower.answer(APPEND_ENTRIES, &Body::new(5)), None);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn follows_again_when_ours_elect_no_leader() {
        let mut follower = Follower::default();
        follower.leave();
        advance(OWN_ELECTION_TIME).await;
        follower.follow();
        assert!(follower.answer(REQUEST_VOTE, &Body::new(2)).is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn a_leader_counts_it_until_the_lease_ends() {
        let mut follower = following(5);
        follower.leave();
        advance(Duration::from_secs(2)).await;
        assert_eq!(follower.term(), Some(5));
        advance(DAPR_LEASE).await;
        assert_eq!(follower.term(), None);
    }
}
