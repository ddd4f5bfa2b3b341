//! The result of a command.

use serde_json::Value;

/// The result of a command in both output formats.
pub(crate) struct Report {
    pub(crate) json: Value,
    /// Complete lines of text.
    pub(crate) text: String,
}

/// Formats a number of jobs, such as `1 job` or `1,000 jobs`.
pub(crate) fn jobs(count: u64) -> String {
    let noun = if count == 1 { "job" } else { "jobs" };
    format!("{} {noun}", indicatif::HumanCount(count))
}
