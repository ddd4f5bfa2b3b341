//! Searches for workflow instances, and the changes that a user can make to one.

use serde_json::Value;
use trilby_check_core::workflow::{Instance, Status};

use crate::content::Tone;
use crate::format::{MAX_NAME, truncate};
use crate::{PodResponse, Query};

/// A search stops after the batch of instances in which it reaches this number of matches.
const ENOUGH_MATCHES: usize = 100;
/// A search stops after the batch in which it has examined this number of instances.
const MAX_EXAMINED: usize = 2000;
/// Maximum length of an instance ID in the results of a search, in characters.
const MAX_ID: usize = 512;

/// The statuses, in the order of the search form.
pub(crate) const STATUSES: [Status; 7] = [
    Status::Running,
    Status::Failed,
    Status::Completed,
    Status::Terminated,
    Status::Suspended,
    Status::Stalled,
    Status::Pending,
];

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

pub(crate) const fn label(status: Status) -> (&'static str, Tone) {
    match status {
        Status::Pending => ("Pending", Tone::Muted),
        Status::Running => ("Running", Tone::Plain),
        Status::Suspended => ("Suspended", Tone::Muted),
        Status::Stalled => ("Stalled", Tone::Warning),
        Status::Completed => ("Completed", Tone::Good),
        Status::Failed => ("Failed", Tone::Critical),
        Status::Terminated => ("Terminated", Tone::Muted),
    }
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
        if ["", label(instance.status).0].contains(&&*self.status)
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
