//! Decides how to treat the Dapr replicas while the Trilby replicas have no leader.

/// The result of probing all peers to find out which of them run Dapr's placement.
#[derive(Debug)]
pub(super) struct Survey {
    /// The total number of replicas, both Dapr and Trilby.
    pub(super) peers: usize,
    /// One entry for each responding Dapr replica, sorted by ID. An entry is true if that replica
    /// is the leader, and `None` if this is unknown.
    pub(super) leads: Vec<Option<bool>>,
}

// === impl Survey ===

impl Survey {
    /// Returns true if this replica should follow the Dapr replicas. Returns false if the Dapr
    /// replicas have a leader but are a minority. In that case, the Trilby replicas take over.
    pub(super) fn needs_follower(&self) -> bool {
        self.is_majority() || (!self.leads.is_empty() && self.none_leads())
    }

    /// Returns true if leadership should move to the first Dapr replica, which a StatefulSet
    /// replaces last.
    pub(super) fn needs_transfer(&self) -> bool {
        self.is_majority() && self.leads.first() == Some(&Some(false))
    }

    /// Returns true if the next pod can be replaced without a leader change.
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
    #[case::no_dapr_replicas(3, &[], false, false, [true, false])]
    #[case::one_dapr_leader(3, &[Some(true)], false, false, [false, true])]
    #[case::one_dapr_follower(3, &[Some(false)], true, false, [true, false])]
    #[case::one_with_unknown_role(3, &[None], false, false, [false; 2])]
    #[case::two_and_the_first_leads(3, &[Some(true), Some(false)], true, false, [true; 2])]
    #[case::two_and_the_second_leads(3, &[Some(false), Some(true)], true, true, [false; 2])]
    #[case::two_and_the_first_has_unknown_role(3, &[None, Some(false)], true, false, [false; 2])]
    #[case::two_of_five(5, &[Some(false), Some(true)], false, false, [false; 2])]
    fn decides_by_number_and_roles_of_dapr_replicas(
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
        assert_eq!(
            [false, true].map(|is_following| survey.is_stable(is_following)),
            is_stable
        );
    }
}
