//! Determines from a pod's status why a container is not running.
//!
//! By default, the status has only the exit code of a sidecar, because daprd's log can contain
//! passwords. A reader with access to the log adds it with [`Failure::explain`].

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ContainerStatus, PodStatus};
use serde::Deserialize;
use serde_json::{Deserializer, Value};

/// Maximum length of a failure cause, in bytes.
const MAX_CAUSE_BYTES: usize = 400;

/// Waiting reasons of a container that is starting normally.
const STARTUP_REASONS: [&str; 2] = ["ContainerCreating", "PodInitializing"];

/// The waiting reason that a container has after a failure. The actual cause is in the container's
/// last termination state.
const BACK_OFF: &str = "CrashLoopBackOff";

/// Exit code of a process killed by SIGKILL. The log of such a process does not show why it was
/// killed.
const KILLED: i32 = 137;

/// The cause and time of a container failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The container's last error message, or the reason and exit code that Kubernetes reports.
    pub cause: String,
    /// When the container terminated.
    pub at: Option<Timestamp>,
    /// The exit code of the container's process.
    pub exit_code: i32,
    /// True if the cause is in the container's log, and has not been read.
    pub needs_log: bool,
}

impl Failure {
    /// Takes the cause from the end of the container's log.
    pub fn explain(&mut self, log: &str) {
        self.needs_log = false;
        if let Some(cause) = last_error(log) {
            self.cause = cause;
        }
    }
}

/// Returns the status of the named container. Init containers are included, because a native
/// sidecar is an init container.
pub fn container_status<'a>(pod: &'a PodStatus, name: &str) -> Option<&'a ContainerStatus> {
    let inits = pod.init_container_statuses.iter().flatten();
    let mut all = pod.container_statuses.iter().flatten().chain(inits);
    all.find(|container| container.name == name)
}

/// Returns the most recent failure of a container, even if the container is running again.
pub fn last_failure(status: &ContainerStatus) -> Option<Failure> {
    let mut terminations = [&status.state, &status.last_state]
        .into_iter()
        .filter_map(|state| state.as_ref()?.terminated.as_ref());
    let termination = terminations.find(|termination| termination.exit_code != 0)?;
    let is_killed = termination.exit_code == KILLED;
    let message = termination.message.as_deref().filter(|_| !is_killed);
    let error = message.and_then(last_error);
    let reason = termination.reason.as_deref().unwrap_or("Error");
    Some(Failure {
        exit_code: termination.exit_code,
        needs_log: error.is_none() && !is_killed,
        cause: error.unwrap_or_else(|| format!("{reason} (exit code {})", termination.exit_code)),
        at: termination.finished_at.as_ref().map(|time| time.0),
    })
}

/// Returns the reason why a container cannot be started, such as a missing image or Secret.
pub fn start_failure(status: &ContainerStatus) -> Option<String> {
    let waiting = status.state.as_ref()?.waiting.as_ref()?;
    let reason = waiting.reason.as_deref()?;
    if reason == BACK_OFF || STARTUP_REASONS.contains(&reason) {
        return None;
    }
    let message = waiting.message.as_deref().unwrap_or_default();
    Some(truncate(
        format!("{reason}: {message}").trim_end_matches(": "),
    ))
}

/// Returns the words in a failure cause that may be Component names. daprd formats a Component as
/// `redis (state.redis/v1)` (Dapr: `pkg/runtime/errors`).
pub fn component_names(cause: &str) -> impl Iterator<Item = &str> {
    let parts = cause.rsplit(" (").skip(1);
    parts.filter_map(|part| part.rsplit(' ').next())
}

fn last_error(log: &str) -> Option<String> {
    let lines = || log.lines().rev().filter(|line| !line.trim().is_empty());
    let is_error = |line: &&str| {
        ["level=fatal", "level=error", r#""level":"fatal""#]
            .iter()
            .any(|level| line.contains(level))
    };
    let line = lines().find(is_error).or_else(|| lines().next())?;
    Some(truncate(&log_message(line)))
}

/// Extracts the message from a daprd log line in text (`level=fatal msg="..."`) or JSON format.
fn log_message(line: &str) -> String {
    if let Ok(Value::Object(fields)) = serde_json::from_str(line)
        && let Some(Value::String(text)) = fields.get("msg")
    {
        return text.clone();
    }
    let message = line.split_once("msg=").and_then(|(_, rest)| {
        let mut text = Deserializer::from_str(rest);
        String::deserialize(&mut text).ok()
    });
    message.unwrap_or_else(|| line.trim().to_owned())
}

fn truncate(text: &str) -> String {
    text[..text.floor_char_boundary(MAX_CAUSE_BYTES)].to_owned()
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    fn status(state: &Value, last: &Value) -> ContainerStatus {
        let status = json!({"name": "daprd", "image": "", "imageID": "", "ready": false,
            "restartCount": 1, "state": state, "lastState": last});
        serde_json::from_value(status).unwrap()
    }

    fn terminated(code: i32, reason: &str, message: &str) -> Value {
        json!({"terminated": {"exitCode": code, "reason": reason, "message": message}})
    }

    #[rstest]
    #[case::text(
        "level=info msg=\"a\"\nlevel=fatal msg=\"no \\\"redis\\\" here\" scope=dapr\nlevel=info msg=b\n\n",
        "no \"redis\" here"
    )]
    #[case::json("{\"level\":\"fatal\",\"msg\":\"no redis\"}", "no redis")]
    #[case::other("panic: x\n\n", "panic: x")]
    #[case::word("level=error msg=bad", "level=error msg=bad")]
    #[case::killed("level=error msg=old", "OOMKilled (exit code 137)")]
    fn the_last_error_is_the_cause(#[case] message: &str, #[case] expected: &str) {
        let code = if expected.contains("137") { 137 } else { 1 };
        let running = json!({"running": {}});
        for (state, last) in [
            (terminated(code, "OOMKilled", message), json!({})),
            (running, terminated(code, "OOMKilled", message)),
        ] {
            let failure = last_failure(&status(&state, &last)).unwrap();
            assert_eq!(failure.cause, expected);
        }
    }

    #[test]
    fn successful_exit_is_not_a_failure() {
        let status = status(&json!({}), &terminated(0, "Completed", "bye"));
        assert_eq!(last_failure(&status), None);
    }

    #[rstest]
    #[case("ContainerCreating", "", None)]
    #[case("CrashLoopBackOff", "back-off 10s", None)]
    #[case("ErrImagePull", "", Some("ErrImagePull"))]
    #[case(
        "CreateContainerConfigError",
        "secret \"x\" not found",
        Some("CreateContainerConfigError: secret \"x\" not found")
    )]
    fn reports_why_container_cannot_start(
        #[case] reason: &str,
        #[case] message: &str,
        #[case] expected: Option<&str>,
    ) {
        let waiting = json!({"waiting": {"reason": reason, "message": message}});
        let found = start_failure(&status(&waiting, &json!({})));
        assert_eq!(found.as_deref(), expected);
    }
}
