//! Workflow instances and their histories, as the workflow API of a sidecar reports them.

use std::collections::HashMap;

use jiff::Timestamp;
use serde_json::Value;

use crate::content::Tone;
use crate::format::{MAX_NAME, truncate};
use crate::{PodResponse, Query};

/// A search stops after the batch of instances in which it reaches this number of matches.
const ENOUGH_MATCHES: usize = 100;
/// A search stops after the batch in which it has examined this number of instances.
const MAX_EXAMINED: usize = 2000;
/// Maximum length of an instance ID in the results of a search, in characters.
const MAX_ID: usize = 512;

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
pub(crate) struct Step<'a> {
    pub(crate) id: Option<u32>,
    pub(crate) kind: StepKind,
    pub(crate) name: &'a str,
    pub(crate) input: &'a str,
    pub(crate) began: Timestamp,
    pub(crate) end: Option<(Timestamp, &'a Result<String, String>)>,
}

/// The criteria of a search for instances. The workflow API can only list all instance IDs, so the
/// console examines each instance.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InstanceSearch {
    /// The continuation token of the position at which to start.
    pub after: Option<String>,
    status: String,
    /// Text to find in the instance ID or in the workflow's name, in lowercase.
    text: String,
}

/// The result of an [`InstanceSearch`].
#[derive(Clone, Debug, Default)]
pub struct Instances {
    /// The instances that match.
    pub matching: Vec<Instance>,
    /// Number of examined instances.
    pub examined: usize,
    /// Number of examined instances whose state could not be read.
    pub unreadable: usize,
    /// The continuation token of the instances that have not been examined.
    pub next: Option<String>,
}

/// A change to an instance that a user has confirmed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Terminates the instance and its child workflows.
    Terminate,
    /// Starts a new instance that continues from the step with this ID.
    Rerun(u32),
    /// Sends an external event to the instance.
    Raise {
        /// The name of the event.
        name: String,
        /// The event's data as JSON, if any.
        data: Option<String>,
    },
}

// === impl Instance ===

impl Instance {
    /// Returns the time at which the instance finished, or `None` if it has not finished.
    pub(crate) fn finished(&self) -> Option<Timestamp> {
        if self.status.is_finished() {
            self.updated
        } else {
            None
        }
    }
}

// === impl Status ===

impl Status {
    pub(crate) const ALL: [Self; 7] = [
        Self::Running,
        Self::Failed,
        Self::Completed,
        Self::Terminated,
        Self::Suspended,
        Self::Stalled,
        Self::Pending,
    ];

    pub(crate) const fn label(self) -> (&'static str, Tone) {
        match self {
            Self::Pending => ("Pending", Tone::Muted),
            Self::Running => ("Running", Tone::Plain),
            Self::Suspended => ("Suspended", Tone::Muted),
            Self::Stalled => ("Stalled", Tone::Warning),
            Self::Completed => ("Completed", Tone::Good),
            Self::Failed => ("Failed", Tone::Critical),
            Self::Terminated => ("Terminated", Tone::Muted),
        }
    }

    pub(crate) const fn is_finished(self) -> bool {
        matches!(self, Self::Completed | Self::Failed | Self::Terminated)
    }
}

/// Pairs the events of a history into steps, in the order in which the steps began.
pub(crate) fn steps(history: &[Event]) -> Vec<Step<'_>> {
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

// === impl InstanceSearch ===

impl InstanceSearch {
    pub(crate) fn of(query: &Query) -> Self {
        Self {
            after: query.optional("after").map(str::to_owned),
            status: query.get("status").to_owned(),
            text: query.get("q").to_lowercase(),
        }
    }

    /// Counts `instance` as examined, and adds it to `found` if it matches.
    pub fn examine(&self, instance: &Instance, found: &mut Instances) {
        let has_text = |text: &str| text.to_lowercase().contains(&self.text);
        found.examined += 1;
        if ["", instance.status.label().0].contains(&&*self.status)
            && (has_text(&instance.id) || has_text(&instance.name))
        {
            // A sidecar controls the size of each field.
            found.matching.push(Instance {
                id: truncate(&instance.id, MAX_ID).into_owned(),
                name: truncate(&instance.name, MAX_NAME).into_owned(),
                input: String::new(),
                output: String::new(),
                ..*instance
            });
        }
    }
}

// === impl Instances ===

impl Instances {
    /// Returns true if the search must examine the next batch of instances.
    pub fn wants_more(&self) -> bool {
        self.next.is_some() && self.matching.len() < ENOUGH_MATCHES && self.examined < MAX_EXAMINED
    }
}

// === impl Action ===

impl Action {
    /// Reads the fields of a confirmation form.
    ///
    /// # Errors
    /// Returns a message for the user if a field is missing or invalid.
    pub fn parse(form: &Query) -> Result<Self, &'static str> {
        match form.get("action") {
            "terminate" => Ok(Self::Terminate),
            "rerun" => {
                let step = form.get("step").parse();
                step.map(Self::Rerun)
                    .map_err(|_| "the step is not a number")
            }
            "raise" => {
                let data = form.optional("data");
                let parsed = data.map(serde_json::from_str::<serde::de::IgnoredAny>);
                parsed
                    .transpose()
                    .map_err(|_| "the data is not valid JSON")?;
                let name = form.optional("name").ok_or("the event has no name")?;
                Ok(Self::Raise {
                    name: name.to_owned(),
                    data: data.map(str::to_owned),
                })
            }
            _ => Err("the action is unknown"),
        }
    }
}

/// Returns true if the metadata of all daprds of an app shows that no workflow worker is connected.
/// daprd can change an instance only while one is connected.
pub fn lacks_worker(responses: &[PodResponse]) -> bool {
    let has_none = |text: &str| {
        let metadata: Value = serde_json::from_str(text).unwrap_or_default();
        // daprd omits the number if it is 0.
        let workers = metadata["workflows"]["connectedWorkers"].as_u64();
        metadata["id"].is_string() && workers.unwrap_or_default() == 0
    };
    let mut texts = responses.iter().map(|response| response.text.as_deref());
    !responses.is_empty() && texts.all(|text| text.is_ok_and(has_none))
}
