//! Runs `trilby console`, and reads its pages as JSON.

use std::{process::Command, time::Duration};

use anyhow::{Context, Result};
use serde_json::Value;
use trilby_test_process::{output, until};

use crate::hosted::Background;

const TIMEOUT: Duration = Duration::from_mins(2);

/// A running console. It is terminated when this value is dropped.
#[derive(Debug)]
pub struct Console {
    /// The URL that the console printed, which ends with a slash.
    pub url: String,
    _process: Background,
}

impl Console {
    /// Starts `command`, which must be a `trilby console` command, on a free port.
    ///
    /// # Errors
    /// Fails if the console does not print its URL.
    pub fn start(command: &mut Command) -> Result<Self> {
        let process = Background::start(command.args(["--no-browser", "--port=0"]))?;
        Ok(Self {
            url: process.wait_for("http://127.0.0.1")?,
            _process: process,
        })
    }

    /// Returns the page at `path`, which has no leading slash.
    ///
    /// # Errors
    /// Fails if the page does not exist.
    pub fn get(&self, path: &str) -> Result<Value> {
        self.request(path, &[])
    }

    /// Submits a form, and returns the page to which the console redirects.
    ///
    /// # Errors
    /// Fails if the console rejects the form. The error has the response.
    pub fn submit(&self, path: &str, form: &str) -> Result<Value> {
        self.request(path, &["--location", "--data", form])
    }

    /// Waits until the page at `path` satisfies `condition`, and returns the page.
    ///
    /// # Errors
    /// Fails after two minutes. The error has the last response.
    pub fn wait_for(&self, path: &str, condition: impl Fn(&Value) -> bool) -> Result<Value> {
        let mut last = String::new();
        let page = until(
            &format!("/{path} shows the expected state"),
            TIMEOUT,
            || {
                let page = self.get(path);
                last = page
                    .as_ref()
                    .map_or_else(ToString::to_string, Value::to_string);
                Ok(page.ok().filter(&condition))
            },
        );
        page.context(last)
    }

    fn request(&self, path: &str, arguments: &[&str]) -> Result<Value> {
        let mut curl = Command::new("curl");
        curl.args([
            "--silent",
            "--show-error",
            "--fail-with-body",
            "--noproxy",
            "*",
            "--max-time",
            "60",
        ]);
        curl.args(["--header", "accept: application/json"])
            .args(arguments);
        let text = output(curl.arg(format!("{}{path}", self.url)))?;
        serde_json::from_str(&text).context(text)
    }
}

/// Returns the first row of a table in which the field `name` equals `value`, or null.
pub fn row<'a>(table: &'a Value, name: &str, value: &str) -> &'a Value {
    let mut rows = table.as_array().into_iter().flatten();
    rows.find(|row| row[name] == value).unwrap_or(&Value::Null)
}

/// Searches for the instance `id` of the test app's workflow, which must be waiting for its timer.
/// Then raises an event for the instance, terminates it and reruns it. `tab` is the path of the
/// app's Workflows tab.
///
/// # Errors
/// Fails if a page does not show the effect of an action.
pub fn operate_workflow(console: &Console, tab: &str, id: &str) -> Result<()> {
    let is_listed = |page: &Value| row(&page["instances"], "instance", id).is_object();
    let step = |page: &Value, kind| row(&page["steps"], "kind", kind).clone();
    let path = format!("{tab}/{id}");
    console.wait_for(&format!("{tab}?status=Running"), is_listed)?;
    console.wait_for(&path, |page| {
        step(page, "Activity")["status"] == "Completed"
            && step(page, "Timer")["status"] == "Running"
    })?;
    console.submit(&path, "action=raise&name=approved&data=42")?;
    console.wait_for(&path, |page| step(page, "Event")["input"] == "42")?;
    console.submit(&path, "action=terminate")?;
    console.wait_for(&format!("{tab}?status=Terminated"), is_listed)?;
    console.wait_for(&format!("{tab}?status=Running"), |page| {
        page["instances"].is_array() && !is_listed(page)
    })?;
    let rerun = console.submit(&path, "action=rerun&step=0")?;
    let title = rerun["title"].as_str().unwrap_or_default();
    let new_id = title
        .strip_prefix("Workflow ")
        .filter(|new_id| *new_id != id);
    let path = format!("{tab}/{}", new_id.context("the rerun has no new instance")?);
    console
        .wait_for(&path, |page| step(page, "Timer")["status"] == "Running")
        .map(drop)
}
