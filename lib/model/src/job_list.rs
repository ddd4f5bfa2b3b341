//! The HTTP API at which a scheduler replica lists the jobs that it owns. The API listens only on
//! the pod's loopback interface, so a client needs the permission to forward ports.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// The port of the API in the Helm chart.
pub const PORT: u16 = 50007;
/// The path of the list.
pub const PATH: &str = "/jobs";

/// The jobs to list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JobSearch {
    /// The namespace of the jobs.
    pub namespace: String,
    /// Text that the job's name, app ID, actor type or actor ID must contain.
    pub text: String,
}

/// The matching jobs that are due first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobList {
    /// The jobs, sorted by due time.
    pub jobs: Vec<ListedJob>,
    /// Number of matching jobs that the list omits.
    pub omitted: usize,
}

/// A job or an actor reminder, without its payload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ListedJob {
    /// The name of a job, or `<actor ID>||<name>` for a reminder.
    pub name: String,
    /// The app ID of a job, or the actor type of a reminder.
    pub target: String,
    /// True for an actor reminder.
    pub is_reminder: bool,
    /// One of `scheduled`, `running`, `retrying`, `overdue` and `undeliverable`.
    pub state: String,
    /// The time of the next delivery, which can be in the past.
    pub due: Timestamp,
    /// Number of failed deliveries for the current scheduled time.
    pub attempts: u32,
}

impl JobSearch {
    /// Returns the path and the query string that request these jobs.
    pub fn path(&self) -> String {
        let mut query = form_urlencoded::Serializer::new(String::new());
        query.extend_pairs([("namespace", &self.namespace), ("text", &self.text)]);
        format!("{PATH}?{}", query.finish())
    }

    /// Parses the query string of a request. Missing parameters are empty.
    pub fn parse(query: &str) -> Self {
        let value = |name| {
            let mut pairs = form_urlencoded::parse(query.as_bytes());
            let found = pairs.find(|(key, _)| key == name);
            found.map_or_default(|(_, value)| value.into_owned())
        };
        Self {
            namespace: value("namespace"),
            text: value("text"),
        }
    }
}
