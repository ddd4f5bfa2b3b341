//! What a replica that has started does about the replicas of Dapr's that it finds.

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
    /// Whether Dapr's replicas are a majority, so that one of them is to lead.
    pub(super) fn is_majority(&self) -> bool {
        self.leads.len() > self.peers / 2
    }

    /// Whether the first of them is to be elected: a StatefulSet replaces it last.
    pub(super) fn needs_election(&self) -> bool {
        self.is_majority() && self.leads.first() == Some(&Some(false))
    }

    /// Whether the next pod can be replaced without a change of the leader.
    pub(super) fn is_stable(&self) -> bool {
        if self.is_majority() {
            self.leads.first() == Some(&Some(true))
        } else {
            self.leads.iter().all(|leads| *leads == Some(false))
        }
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::all_are_ours(3, &[], false, true)]
    #[case::one_that_leads(3, &[Some(true)], false, false)]
    #[case::one_that_does_not(3, &[Some(false)], false, true)]
    #[case::one_that_does_not_say(3, &[None], false, false)]
    #[case::two_and_the_first_leads(3, &[Some(true), Some(false)], false, true)]
    #[case::two_and_the_second_leads(3, &[Some(false), Some(true)], true, false)]
    #[case::two_and_none_leads(3, &[Some(false), Some(false)], true, false)]
    #[case::two_and_the_first_does_not_say(3, &[None, Some(false)], false, false)]
    #[case::two_of_five(5, &[Some(false); 2], false, true)]
    #[case::three_of_five(5, &[Some(false); 3], true, false)]
    fn decides_by_the_number_and_roles_of_daprs_replicas(
        #[case] peers: usize,
        #[case] leads: &[Option<bool>],
        #[case] needs_election: bool,
        #[case] is_stable: bool,
    ) {
        let leads = leads.to_vec();
        let survey = Survey { peers, leads };
        assert_eq!(survey.needs_election(), needs_election);
        assert_eq!(survey.is_stable(), is_stable);
    }
}
