//! Holds back the reminders of workflows after daprd may have canceled their running steps.
//!
//! daprd cancels the jobs of a stream that it closes, and it closes all streams when it gets a list
//! of replicas. The app keeps working on a canceled workflow step. If that workflow is triggered
//! again meanwhile, daprd 1.18.2 can mix up the two results, and the workflow fails or stalls
//! (`pkg/actors/targets/workflow/orchestrator/run.go`). Other jobs are only repeated, so they wait
//! only for the reconnection.

use std::collections::{BTreeMap, HashMap};

use jiff::{SignedDuration, Timestamp};

use crate::{engine::Trigger, name};

/// The time that a sidecar gets to reconnect, and a busy app to finish its canceled steps.
const DURATION: SignedDuration = SignedDuration::from_secs(3);

/// The ends of the current pauses, and the triggers that wait for them.
#[derive(Debug, Default)]
pub(super) struct WorkflowPause {
    /// The end of the pause of all workflows.
    all: Option<Timestamp>,
    /// The end of the pause of single workflows, by [`name::workflow_instance`].
    instances: HashMap<String, Timestamp>,
    /// The time at which the ended pauses are removed from `instances` again.
    next_sweep: Timestamp,
    /// The waiting triggers, by the end of their pause and then by the order of their arrival.
    held: BTreeMap<(Timestamp, u64), Trigger>,
    arrivals: u64,
}

/// Returns true if the pause with this `end` is in effect. A clock that is set back does not prolong
/// a pause.
fn is_active(end: Timestamp, now: Timestamp) -> bool {
    now < end && end <= now + DURATION
}

// === impl WorkflowPause ===

impl WorkflowPause {
    /// Pauses all workflows. Call this when jobs have moved between replicas, because this replica
    /// does not know which steps the others have sent.
    pub(super) fn pause_all(&mut self, now: Timestamp) {
        self.all = Some(now + DURATION);
    }

    /// Pauses the workflow of a trigger whose stream has closed. Does nothing unless the trigger is a
    /// workflow step.
    pub(super) fn pause_instance(&mut self, now: Timestamp, trigger: &Trigger) {
        if let Some(instance) = name::workflow_instance(&trigger.version.name) {
            self.instances.insert(instance.to_owned(), now + DURATION);
        }
    }

    /// Returns true if the trigger must not be sent now.
    pub(super) fn applies_to(&self, now: Timestamp, trigger: &Trigger) -> bool {
        self.end_for(now, trigger).is_some()
    }

    /// Returns the trigger if it may be delivered now. Otherwise keeps it until its pause ends.
    pub(super) fn admit(&mut self, now: Timestamp, trigger: Trigger) -> Option<Trigger> {
        let Some(end) = self.end_for(now, &trigger) else {
            return Some(trigger);
        };
        self.arrivals += 1;
        self.held.insert((end, self.arrivals), trigger);
        None
    }

    /// Returns the time at which [`Self::release`] returns the next trigger, if any is waiting.
    pub(super) fn deadline(&self) -> Option<Timestamp> {
        self.held.keys().next().map(|(end, _)| *end)
    }

    /// Returns the next waiting trigger if its pause has ended. Pass it to [`Self::admit`] again,
    /// because another pause may have started.
    pub(super) fn release(&mut self, now: Timestamp) -> Option<Trigger> {
        let next = self.held.first_entry()?;
        let (end, _) = *next.key();
        (!is_active(end, now)).then(|| next.remove())
    }

    /// Frees the memory of the pauses that have ended. Does that work at most once per pause.
    pub(super) fn sweep(&mut self, now: Timestamp) {
        if !is_active(self.next_sweep, now) {
            self.instances.retain(|_, end| is_active(*end, now));
            self.next_sweep = now + DURATION;
        }
    }

    fn end_for(&self, now: Timestamp, trigger: &Trigger) -> Option<Timestamp> {
        if !name::is_workflow(trigger.consumer()) {
            return None;
        }
        let instance = name::workflow_instance(&trigger.version.name);
        let own = instance.and_then(|instance| self.instances.get(instance).copied());
        let ends = self.all.into_iter().chain(own);
        ends.filter(|end| is_active(*end, now)).max()
    }
}
