//! Decides whether a change may be sent to a sidecar now.
//!
//! A change can crash or restart a sidecar, so it must pass several checks first. The checks need
//! I/O and have side effects, so the caller runs them one at a time, as [`Gate::next_check`] asks.

use std::collections::VecDeque;

use crate::change::{Change, EventType};

/// A condition for sending a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Check {
    /// After a restart, the sidecar would still have all its Components, and the app its protection.
    SafeRestart,
    /// The restart for a rotated Secret would neither interrupt the app nor lose a resource.
    SafeRotation,
    /// The canary rollout allows the sidecar to load the change.
    Canary,
    /// No other sidecar of the app is restarting. Passing this check takes the turn, so it is the
    /// last one.
    RestartTurn,
}

/// The decision about a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Send the change now.
    Send,
    /// Check the change again later.
    Hold,
    /// Check the change again later, but send it if this operator shuts down first.
    HoldUntilShutdown,
}

/// The checks of one attempt to send a change to one sidecar.
#[derive(Debug)]
pub struct Gate {
    pending: VecDeque<Check>,
    first_failure: Option<Check>,
    /// True if the next operator would send the change to a sidecar that has missed it.
    is_replayed: bool,
}

// === impl Gate ===

impl Gate {
    /// Starts an attempt to send `change`, which the sidecar's app sees as `event`.
    pub fn new(change: &Change, event: EventType) -> Self {
        let restarts = change.restarts_sidecars();
        let checks = [
            restarts.then_some(Check::SafeRestart),
            change.is_rotation().then_some(Check::SafeRotation),
            Some(Check::Canary),
            restarts.then_some(Check::RestartTurn),
        ];
        // The next operator replays recent rotations, and recent writes that the sidecar can
        // recognize as duplicates. It knows nothing of a deletion.
        let is_recognized = change.new.as_ref().is_some_and(|new| new.is_recognized());
        Self {
            pending: checks.into_iter().flatten().collect(),
            first_failure: None,
            is_replayed: event != EventType::Deleted && (is_recognized || change.is_rotation()),
        }
    }

    /// Returns the next check to run, or `None` if the verdict is final. A check counts as passed
    /// unless the caller reports it to [`Self::fail`].
    pub fn next_check(&mut self) -> Option<Check> {
        self.pending.pop_front()
    }

    /// Records that a check has failed.
    pub fn fail(&mut self, check: Check) {
        self.first_failure.get_or_insert(check);
        // The check of a rotation runs regardless, because it reports its obstacle to the user.
        self.pending.retain(|next| *next == Check::SafeRotation);
    }

    /// Returns the decision, once no check is left.
    pub const fn verdict(&self) -> Verdict {
        match self.first_failure {
            None => Verdict::Send,
            // These two checks only order the sidecars. Sending out of order is better than never.
            Some(Check::Canary | Check::RestartTurn) if !self.is_replayed => {
                Verdict::HoldUntilShutdown
            }
            Some(_) => Verdict::Hold,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use jiff::Timestamp;
    use rstest::rstest;
    use serde_json::json;
    use trilby_model::Kind;

    use super::Check::{Canary, RestartTurn, SafeRestart, SafeRotation};
    use super::Verdict::{Hold, HoldUntilShutdown};
    use super::*;
    use crate::{fixtures::component, resource::Resource};

    fn endpoint() -> Resource {
        let object = json!({"metadata": {"name": "e", "namespace": "default"}});
        Resource::new(Kind::HttpEndpoint, object).unwrap()
    }

    fn creation(resource: Resource) -> Gate {
        let change = Change::new(None, Some(Arc::new(resource)));
        Gate::new(&change, EventType::Created)
    }

    fn rotation() -> Gate {
        creation(endpoint().rotated_at(Timestamp::UNIX_EPOCH))
    }

    fn deletion() -> Gate {
        Gate::new(&Change::deletion(Arc::new(endpoint())), EventType::Deleted)
    }

    /// Returns the checks that have run, and the verdict.
    fn run(mut gate: Gate, failing: &[Check]) -> (Vec<Check>, Verdict) {
        let mut checks = Vec::new();
        while let Some(check) = gate.next_check() {
            checks.push(check);
            if failing.contains(&check) {
                gate.fail(check);
            }
        }
        (checks, gate.verdict())
    }

    #[rstest]
    #[case::component(creation(component("c")), &[Canary])]
    #[case::restart(deletion(), &[SafeRestart, Canary, RestartTurn])]
    #[case::rotation(rotation(), &[SafeRestart, SafeRotation, Canary, RestartTurn])]
    fn sends_a_change_that_passes_its_checks(#[case] gate: Gate, #[case] checks: &[Check]) {
        assert_eq!(run(gate, &[]), (checks.to_vec(), Verdict::Send));
    }

    #[rstest]
    #[case(SafeRestart, &[SafeRestart, SafeRotation])]
    #[case(SafeRotation, &[SafeRestart, SafeRotation])]
    #[case(Canary, &[SafeRestart, SafeRotation, Canary])]
    fn held_rotation_reports_its_obstacle_and_takes_no_turn(
        #[case] failing: Check,
        #[case] checks: &[Check],
    ) {
        assert_eq!(run(rotation(), &[failing]), (checks.to_vec(), Hold));
    }

    #[rstest]
    #[case::deletion_behind_a_canary(deletion(), Canary, HoldUntilShutdown)]
    #[case::deletion_out_of_turn(deletion(), RestartTurn, HoldUntilShutdown)]
    #[case::harmful_deletion(deletion(), SafeRestart, Hold)]
    #[case::replayed_rotation(rotation(), RestartTurn, Hold)]
    fn shutdown_releases_only_harmless_changes_that_would_be_lost(
        #[case] gate: Gate,
        #[case] failing: Check,
        #[case] expected: Verdict,
    ) {
        assert_eq!(run(gate, &[failing]).1, expected);
    }
}
