//! Holds back the reminders of workflows after daprd may have canceled their running steps.
//!
//! daprd cancels the jobs of a stream that it closes, and it closes all streams when it gets a list
//! of replicas. The app keeps working on a canceled workflow step. If that workflow is triggered
//! again meanwhile, daprd can mix up the two results, and the workflow stalls (docs/adr/0027).
//!
//! One replica owns all steps of a workflow. It pauses the workflow only if a step may be running:
//! the step's stream has closed, or the step was already stored and due when the replicas changed.
//!
//! Timers need a different rule. A canceled timer step may have started an activity that
//! [`super::unsaved_steps`] cannot hold back, such as one of another app. If the timer fires again
//! while the activity's result is in the workflow's inbox, daprd stores the result ahead of the
//! activity's start, where the app ignores it forever. A timer is therefore sent at once, so that it
//! precedes the result. It waits only for a step that may stand for such a result, because daprd 1.18
//! discards an early result in any other step.

use std::collections::{BTreeMap, HashMap, HashSet};

use jiff::{SignedDuration, Timestamp};

use crate::{engine::Trigger, name};

/// The time that a sidecar gets to reconnect, and a busy app to finish its canceled steps.
const DURATION: SignedDuration = SignedDuration::from_secs(3);
/// The time that daprd gets to start a workflow's other steps before it receives the timers.
const TIMER_DELAY: SignedDuration = SignedDuration::from_secs(1);

/// The ends of the current pauses, and the triggers that wait for them.
#[derive(Debug, Default)]
pub(super) struct WorkflowPause {
    /// The end of the pause of all steps, which lasts until the due steps are known.
    all: Option<Timestamp>,
    /// The recent changes of replicas, oldest first.
    changes: Vec<Change>,
    /// The pauses of single workflows, by [`name::workflow_instance`].
    instances: HashMap<String, Instance>,
    /// The time at which the ended pauses are removed from `instances` again.
    next_sweep: Timestamp,
    /// The waiting triggers, by the end of their pause and then by the order of their arrival.
    held: BTreeMap<(Timestamp, u64), Trigger>,
    arrivals: u64,
}

/// The pause of one workflow.
#[derive(Debug, Default)]
struct Instance {
    end: Timestamp,
    /// The names of the steps whose streams have closed. They are older than any result that a timer
    /// on those streams has caused, because a step locks its workflow until it is canceled.
    interrupted: HashSet<String>,
    /// True if the workflow has a step that its timers must follow.
    delays_timers: bool,
}

/// The time of a change of replicas, and the revision of the store at that time.
#[derive(Debug)]
struct Change {
    time: Timestamp,
    revision: i64,
}

/// Returns true if the pause with this `end` is in effect. A clock that is set back does not prolong
/// a pause.
fn is_active(end: Timestamp, now: Timestamp) -> bool {
    now < end && end <= now + DURATION + TIMER_DELAY
}

// === impl WorkflowPause ===

impl WorkflowPause {
    /// Pauses all steps until [`Self::finish_load`]. Call this when jobs have moved between replicas,
    /// because this replica does not know which steps the others have sent.
    pub(super) fn begin_load(&mut self, now: Timestamp) {
        self.all = Some(now + DURATION);
    }

    /// Records that daprd cancels the running steps now. They are stored at or before `revision`.
    pub(super) fn record_change(&mut self, now: Timestamp, revision: i64) {
        self.changes
            .retain(|change| is_active(change.time + DURATION, now));
        self.changes.push(Change {
            time: now,
            revision,
        });
    }

    /// Pauses the workflow of a loaded job, if the job is a step that was stored and due at a recent
    /// change. The pause counts from the first such change, so that frequent changes cannot stop a
    /// workflow.
    pub(super) fn loaded(&mut self, name: &str, revision: i64, due: Timestamp) {
        let may_have_sent = |change: &&Change| revision <= change.revision && due <= change.time;
        if self.all.is_some()
            && let Some(instance) = name::workflow_instance(name)
            && let Some(change) = self.changes.iter().find(may_have_sent)
        {
            let pause = self.instances.entry(instance.to_owned()).or_default();
            pause.end = (change.time + DURATION).max(pause.end);
        }
        self.delay_timers_after(name);
    }

    /// Ends the pause of all steps.
    pub(super) fn finish_load(&mut self, now: Timestamp) {
        if self.all.take().is_some() {
            let held = std::mem::take(&mut self.held).into_iter();
            self.held = held
                .map(|((_, arrival), trigger)| ((now, arrival), trigger))
                .collect();
        }
    }

    /// Pauses the workflow of a trigger whose stream has closed. Does nothing unless the trigger is a
    /// workflow step.
    pub(super) fn pause_instance(&mut self, now: Timestamp, trigger: &Trigger) {
        let name = &trigger.version.name;
        if let Some(instance) = name::workflow_instance(name) {
            let pause = self.instances.entry(instance.to_owned()).or_default();
            if !pause.is_active(now) {
                *pause = Instance::default();
            }
            pause.end = now + DURATION;
            pause.interrupted.insert(name.to_string());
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
        self.delay_timers_after(&trigger.version.name);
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
            self.instances.retain(|_, pause| pause.is_active(now));
            self.next_sweep = now + DURATION;
        }
    }

    /// Makes the timers of a paused workflow follow the job `name`, if it may be an early result.
    fn delay_timers_after(&mut self, name: &str) {
        if let Some(instance) = name::workflow_instance(name)
            && let Some(pause) = self.instances.get_mut(instance)
        {
            pause.delays_timers |=
                !name::is_workflow_timer(name) && !pause.interrupted.contains(name);
        }
    }

    fn end_for(&self, now: Timestamp, trigger: &Trigger) -> Option<Timestamp> {
        let name = &trigger.version.name;
        let Some(instance) = name::workflow_instance(name) else {
            // An activity must not overtake a step that is not known yet.
            let all = self.all.filter(|end| is_active(*end, now));
            return all.filter(|_| name::starting_workflow(name).is_some());
        };
        let pause = self.instances.get(instance);
        let (own, delay) = if name::is_workflow_timer(name) {
            (pause.filter(|pause| pause.delays_timers), TIMER_DELAY)
        } else {
            (pause, SignedDuration::ZERO)
        };
        let ends = self.all.into_iter().chain(own.map(|pause| pause.end));
        let ends = ends.map(|end| end + delay);
        ends.filter(|end| is_active(*end, now)).max()
    }
}

// === impl Instance ===

impl Instance {
    /// Returns true until the workflow's timers are also released.
    fn is_active(&self, now: Timestamp) -> bool {
        is_active(self.end + TIMER_DELAY, now)
    }
}
