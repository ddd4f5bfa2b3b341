//! What a replica without a leader of ours does about the replicas of Dapr's that it finds.

/// The answers of the peers.
#[derive(Debug)]
pub(super) struct Survey {
    /// How many replicas there are, of either kind.
    pub(super) peers: usize,
    /// For each of Dapr's, in the order of their IDs: whether it leads, if known.
    pub(super) leads: Vec<Option<bool>>,
}

// === impl Survey ===

impl Survey {
    /// Whether to follow Dapr's replicas. Not a leader that is in the minority: ours take over from that.
    pub(super) fn needs_follower(&self) -> bool {
        self.is_majority() || (!self.leads.is_empty() && self.none_leads())
    }

    /// Whether the leadership is to go to the first of them: a StatefulSet replaces it last.
    pub(super) fn needs_transfer(&self) -> bool {
        self.is_majority() && self.leads.first() == Some(&Some(false))
    }

    /// Whether the next pod can be replaced without a change of the leader.
    pub(super) fn is_stable(&self, is_following: bool) -> bool {
        if is_following || self.is_majority() {
            self.leads.first() == Some(&Some(true))
        } else {
            self.none_leads()
        }
    }

    pub(super) fn is_majority(&self) -> bool {
        self.leads.len() > self.peers / 2
    }

    fn none_leads(&self) -> bool {
        self.leads.iter().all(|leads| *leads == Some(false))
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::all_are_ours(3, &[], false, false, [true, false])]
    #[case::one_that_leads(3, &[Some(true)], false, false, [false, true])]
    #[case::one_that_does_not(3, &[Some(false)], true, false, [true, false])]
    #[case::one_that_does_not_say(3, &[None], false, false, [false; 2])]
    #[case::two_and_the_first_leads(3, &[Some(true), Some(false)], true, false, [true; 2])]
    #[case::two_and_the_second_leads(3, &[Some(false), Some(true)], true, true, [false; 2])]
    #[case::two_and_the_first_does_not_say(3, &[None, Some(false)], true, false, [false; 2])]
    #[case::two_of_five(5, &[Some(false), Some(true)], false, false, [false; 2])]
    fn decides_by_the_number_and_roles_of_daprs_replicas(
        #[case] peers: usize,
        #[case] leads: &[Option<bool>],
        #[case] needs_follower: bool,
        #[case] needs_transfer: bool,
        #[case] is_stable: [bool; 2],
    ) {
        let leads = leads.to_vec();
        let survey = Survey { peers, leads };
        assert_eq!(survey.needs_follower(), needs_follower);
        assert_eq!(survey.needs_transfer(), needs_transfer);
        assert_eq!([false, true].map(|it| survey.is_stable(it)), is_stable);
    }
}
