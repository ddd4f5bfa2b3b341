//! Decides whether a replica may use its wall clock.
//!
//! A clock that is ahead fires jobs early. A clock that is behind computes due times that are too
//! early for the other replicas. Neither can be taken back, so a replica waits if it is in doubt. It
//! compares its clock with *witnesses*: the other replicas and the Kubernetes API server.

use jiff::SignedDuration;

/// The smallest difference at which two clocks disagree, and the smallest step that is a jump.
const TOLERANCE: SignedDuration = SignedDuration::from_mins(1);

/// Returns true if a clock that is ahead of another one by `offset` agrees with it.
pub fn agrees(offset: SignedDuration) -> bool {
    offset.abs() < TOLERANCE
}

/// What the witnesses have reported about the local clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Comparison {
    /// No witness has reported its time.
    #[default]
    Unknown,
    /// At least one witness agrees.
    Confirmed,
    /// All witnesses that have responded disagree. The local clock is ahead of one by this offset.
    Contradicted(SignedDuration),
}

/// What a replica has concluded about its clock so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Trust {
    /// The process has just started.
    #[default]
    Unchecked,
    /// The replica has used its clock, and checks it again only after a jump.
    Accepted,
    /// A witness has contradicted the clock.
    Refuted,
}

// === impl Comparison ===

impl Comparison {
    /// Adds a witness whose clock is behind the local one by `offset`.
    #[must_use]
    pub fn with(self, offset: SignedDuration) -> Self {
        if self == Self::Confirmed || agrees(offset) {
            Self::Confirmed
        } else {
            Self::Contradicted(offset)
        }
    }
}

// === impl Trust ===

impl Trust {
    /// Returns true if a replica that has just started, or whose clock is in doubt, may use its clock.
    /// `has_members` is true if the cluster of replicas has any member.
    pub fn accepts(self, comparison: Comparison, has_members: bool) -> bool {
        match (comparison, self) {
            // Dapr's scheduler does not report its time, and a single host has no witness.
            (Comparison::Confirmed, _) | (Comparison::Unknown, Self::Unchecked) => true,
            // After a large jump, the certificates of all witnesses appear invalid.
            (Comparison::Unknown, Self::Accepted) => !has_members,
            (Comparison::Contradicted(_), _) | (Comparison::Unknown, Self::Refuted) => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::start_without_a_witness(Trust::Unchecked, &[], true, true)]
    #[case::start_with_a_small_offset(Trust::Unchecked, &[59], true, true)]
    #[case::start_ahead(Trust::Unchecked, &[600, 600], true, false)]
    #[case::start_behind(Trust::Unchecked, &[-600, -600], true, false)]
    #[case::first_to_start(Trust::Unchecked, &[600], false, false)]
    #[case::start_next_to_a_wrong_clock(Trust::Unchecked, &[600, 0, -600], false, true)]
    #[case::jump_while_others_fire(Trust::Accepted, &[], true, false)]
    #[case::jump_without_a_witness(Trust::Accepted, &[], false, true)]
    #[case::jump_of_the_only_replica(Trust::Accepted, &[600], false, false)]
    #[case::witness_became_unreachable(Trust::Refuted, &[], false, false)]
    #[case::late_confirmation(Trust::Refuted, &[600, 0], true, true)]
    fn decides_by_the_witnesses(
        #[case] trust: Trust,
        #[case] offsets: &[i64],
        #[case] has_members: bool,
        #[case] is_accepted: bool,
    ) {
        let offsets = offsets.iter().copied().map(SignedDuration::from_secs);
        let comparison = offsets.fold(Comparison::default(), Comparison::with);
        assert_eq!(trust.accepts(comparison, has_members), is_accepted);
    }
}
