//! Holds back the reminders of workflows while sidecars reconnect to a changed set of replicas.
//!
//! daprd cancels its running jobs when it gets a new list of replicas, but the app keeps working on
//! a canceled workflow step. If that step fires again meanwhile, daprd 1.18.2 can mix up the two
//! results, and the workflow fails (`pkg/actors/targets/workflow/orchestrator/run.go`). Other jobs
//! are only repeated, so they do not wait.

use std::{collections::VecDeque, ops::Range};

use jiff::{SignedDuration, Timestamp};

use crate::{engine::Trigger, name};

/// The time that a sidecar gets to reconnect, and a busy app to finish its canceled steps.
const DURATION: SignedDuration = SignedDuration::from_secs(3);

/// The latest pause, and the triggers that wait for its end.
#[derive(Debug, Default)]
pub(super) struct WorkflowPause {
    /// The start is kept so that a clock that is set back does not prolong the pause.
    period: Range<Timestamp>,
    held: VecDeque<Trigger>,
}

// === impl WorkflowPause ===

impl WorkflowPause {
    /// Starts a pause, or extends the current one.
    pub(super) fn start(&mut self, now: Timestamp) {
        self.period = now..now + DURATION;
    }

    /// Returns the trigger if it may be delivered now. Otherwise keeps it until the pause ends.
    pub(super) fn admit(&mut self, now: Timestamp, trigger: Trigger) -> Option<Trigger> {
        if self.period.contains(&now) && name::is_workflow(trigger.consumer()) {
            self.held.push_back(trigger);
            return None;
        }
        Some(trigger)
    }

    /// Returns the end of the pause, if a trigger waits for it.
    pub(super) fn deadline(&self) -> Option<Timestamp> {
        (!self.held.is_empty()).then_some(self.period.end)
    }

    /// Returns up to `limit` triggers that have waited, oldest first, if the pause has ended.
    pub(super) fn release(&mut self, now: Timestamp, limit: usize) -> Vec<Trigger> {
        if self.period.contains(&now) {
            return Vec::new();
        }
        self.held.drain(..limit.min(self.held.len())).collect()
    }
}
