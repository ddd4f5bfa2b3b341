//! Workflow instances and their histories, as the workflow API of a sidecar reports them.

use std::collections::HashMap;

use jiff::{SignedDuration, Timestamp};

/// The time without a change after which a running instance may have stalled.
const IDLE_TIME: SignedDuration = SignedDuration::from_secs(30);

/// The runtime status of an instance.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Status {
    /// The instance is created, but has not started.
    #[default]
    Pending,
    /// The instance runs or waits for a step.
    Running,
    /// The instance is paused.
    Suspended,
    /// No worker has the version of the workflow that the instance needs.
    Stalled,
    /// The instance has returned a result.
    Completed,
    /// The instance has returned an error.
    Failed,
    /// A user or a parent has ended the instance.
    Terminated,
}

/// The current state of a workflow instance.
#[derive(Clone, Debug, Default)]
pub struct Instance {
    /// The instance ID.
    pub id: String,
    /// The name of the workflow.
    pub name: String,
    /// The runtime status.
    pub status: Status,
    /// The time at which the instance was created.
    pub created: Option<Timestamp>,
    /// The time of the latest change.
    pub updated: Option<Timestamp>,
    /// The serialized input. Empty in the results of a search.
    pub input: String,
    /// The serialized result, or the error message of a failed instance.
    pub output: String,
}

/// The recorded past of an instance.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// The events that begin and end steps, oldest first.
    pub events: Vec<Event>,
    /// True if another workflow started the instance.
    pub has_parent: bool,
}

/// An event in the history of an instance.
#[derive(Clone, Debug)]
pub struct Event {
    /// The time at which the event was recorded.
    pub time: Timestamp,
    /// What happened.
    pub change: Change,
}

/// The content of an [`Event`].
#[derive(Clone, Debug)]
pub enum Change {
    /// A step began.
    Began {
        /// The event ID, which also identifies the step. External events have no ID.
        id: Option<u32>,
        /// The kind of the step.
        kind: StepKind,
        /// The name of the activity, workflow, timer or event.
        name: String,
        /// The serialized input of the step.
        input: String,
    },
    /// The step with this ID ended with a serialized result or with an error message.
    Ended(u32, Result<String, String>),
}

/// The kind of a step in a workflow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepKind {
    /// A call of an activity.
    Activity,
    /// A call of another workflow.
    ChildWorkflow,
    /// A durable timer.
    Timer,
    /// An external event, which has no duration.
    Event,
}

/// A step of an instance: the event that began it, and the event that ended it, if any.
#[derive(Debug)]
pub struct Step<'a> {
    /// The ID of the event that began the step. External events have no ID.
    pub id: Option<u32>,
    /// The kind of the step.
    pub kind: StepKind,
    /// The name of the activity, workflow, timer or event.
    pub name: &'a str,
    /// The serialized input.
    pub input: &'a str,
    /// The time at which the step began.
    pub began: Timestamp,
    /// The time at which the step ended, with its serialized result or its error message.
    pub end: Option<(Timestamp, &'a Result<String, String>)>,
}

// === impl Instance ===

impl Instance {
    /// Returns the time at which the instance finished, or `None` if it has not finished.
    pub fn finished(&self) -> Option<Timestamp> {
        if self.status.is_finished() {
            self.updated
        } else {
            None
        }
    }

    /// Returns true if the instance is running, but has not changed for a while.
    pub fn is_idle(&self, now: Timestamp) -> bool {
        let is_old = |updated| now.duration_since(updated) >= IDLE_TIME;
        self.status == Status::Running && self.updated.is_some_and(is_old)
    }
}

// === impl Status ===

impl Status {
    /// Returns true if the instance will not run again.
    pub const fn is_finished(self) -> bool {
        matches!(self, Self::Completed | Self::Failed | Self::Terminated)
    }
}

// === impl History ===

impl History {
    /// Returns true if an activity, a child workflow or a timer will make the instance continue.
    ///
    /// A wait for an external event has a timer with the event's name, which never fires once the
    /// event has arrived. Older SDKs create no timer for a wait without a timeout.
    pub fn has_pending_step(&self) -> bool {
        let steps = steps(&self.events).into_iter();
        let mut timers = HashMap::<_, usize>::new();
        for step in steps.filter(|step| step.end.is_none()) {
            let count = timers.entry(step.name.to_lowercase()).or_default();
            match step.kind {
                StepKind::Activity | StepKind::ChildWorkflow => return true,
                StepKind::Timer => *count += 1,
                StepKind::Event => *count = count.saturating_sub(1),
            }
        }
        timers.values().any(|count| *count > 0)
    }
}

/// Pairs the events of a history into steps, in the order in which the steps began.
pub fn steps(history: &[Event]) -> Vec<Step<'_>> {
    let ends = history.iter().filter_map(|event| match &event.change {
        Change::Ended(id, result) => Some((*id, (event.time, result))),
        Change::Began { .. } => None,
    });
    let ends: HashMap<_, _> = ends.collect();
    let steps = history.iter().filter_map(|event| match &event.change {
        Change::Began {
            id,
            kind,
            name,
            input,
        } => Some(Step {
            id: *id,
            kind: *kind,
            name,
            input,
            began: event.time,
            end: id.and_then(|id| ends.get(&id).copied()),
        }),
        Change::Ended(..) => None,
    });
    steps.collect()
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::{
        StepKind::{Activity, ChildWorkflow, Timer},
        *,
    };

    fn began(id: u32, kind: StepKind, name: &str) -> Change {
        Change::Began {
            id: (kind != StepKind::Event).then_some(id),
            kind,
            name: name.to_owned(),
            input: String::new(),
        }
    }

    fn ended(id: u32) -> Change {
        Change::Ended(id, Ok(String::new()))
    }

    fn raised(name: &str) -> Change {
        began(0, StepKind::Event, name)
    }

    #[rstest]
    #[case::activity(true, vec![began(0, Activity, "a"), began(1, Activity, "a"), ended(0)])]
    #[case::child(true, vec![began(0, ChildWorkflow, "c")])]
    #[case::timer(true, vec![began(0, Timer, ""), raised("other")])]
    #[case::second_wait(true, vec![began(0, Timer, "go"), raised("go"), began(1, Timer, "go")])]
    #[case::two_waits(true, vec![began(0, Timer, "go"), began(1, Timer, "go"), raised("go")])]
    #[case::all_ended(false, vec![began(0, Activity, "a"), ended(0)])]
    #[case::result_before_start(false, vec![ended(0), began(0, Activity, "a")])]
    #[case::wait_is_over(false, vec![began(0, Timer, "Go"), raised("go")])]
    fn finds_pending_steps(#[case] expected: bool, #[case] changes: Vec<Change>) {
        let time = Timestamp::UNIX_EPOCH;
        let events = changes.into_iter().map(|change| Event { time, change });
        let history = History {
            events: events.collect(),
            has_parent: false,
        };
        assert_eq!(history.has_pending_step(), expected);
    }
}
