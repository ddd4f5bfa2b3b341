//! The result of a command.

use std::io::{self, Write};

use anyhow::Result;
use jiff::Timestamp;
use serde_json::Value;
use trilby_cli_support::Output;
use trilby_runtime::now;
use trilby_scheduler_core::restore::plan::Group;

/// The result of a command in both output formats.
pub(crate) struct Report {
    pub(crate) json: Value,
    /// Complete lines of text.
    pub(crate) text: String,
}

/// Prints what a command is about to do. With JSON output, the lines go to standard error.
pub(crate) fn show_plan(output: Output, lines: &[String]) -> Result<()> {
    let text = lines.join("\n") + "\n";
    match output {
        Output::Text => output.print(&Value::Null, &text).map(drop),
        Output::Json => Ok(io::stderr().write_all(text.as_bytes())?),
    }
}

/// Returns the names that a group has kept, followed by `...` if it has more.
pub(crate) fn examples(group: &Group) -> Vec<&str> {
    let names = group.examples.iter().map(String::as_str);
    names.chain(group.has_more.then_some("...")).collect()
}

/// Formats the [`examples`] of a group, each on a new, indented line.
pub(crate) fn names(group: &Group) -> String {
    let names = examples(group).into_iter();
    names.flat_map(|name| ["\n  ", name]).collect()
}

/// Formats a number with the form of a noun that matches it.
pub(crate) fn quantity(count: u64, singular: &str, plural: &str) -> String {
    let noun = if count == 1 { singular } else { plural };
    format!("{} {noun}", indicatif::HumanCount(count))
}

/// Formats a number of jobs, such as `1 job` or `1,000 jobs`.
pub(crate) fn jobs(count: u64) -> String {
    quantity(count, "job", "jobs")
}

/// Converts Unix seconds. A value that is out of range becomes the start of 1970.
pub(crate) fn time(seconds: i64) -> Timestamp {
    Timestamp::from_second(seconds).unwrap_or_default()
}

/// Formats the time and the age of data. The start of 1970 stands for an unknown time.
pub(crate) fn as_of(time: Timestamp) -> String {
    if time == Timestamp::UNIX_EPOCH {
        return "of unknown age".to_owned();
    }
    let age = now().duration_since(time).try_into().unwrap_or_default();
    format!("as of {time} ({} ago)", indicatif::HumanDuration(age))
}
