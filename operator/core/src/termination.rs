//! Determines from a pod's status why a container is not running.
//!
//! The injector sets `terminationMessagePolicy: FallbackToLogsOnError`, so the kubelet copies the
//! last log lines of a failed sidecar into the pod status. No access to the logs is needed.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ContainerStateTerminated, ContainerStatus, PodStatus};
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
    Some(Failure {
        cause: cause(termination),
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

fn cause(termination: &ContainerStateTerminated) -> String {
    let message = match &termination.message {
        Some(message) if termination.exit_code != KILLED => message.as_str(),
        _ => "",
    };
    let lines = || message.lines().rev().filter(|line| !line.trim().is_empty());
    let is_error = |line: &&str| {
        ["level=fatal", "level=error"]
            .iter()
            .any(|level| line.contains(level))
    };
    if let Some(line) = lines().find(is_error).or_else(|| lines().next()) {
        return truncate(&log_message(line));
    }
    let reason = termination.reason.as_deref().unwrap_or("Error");
    format!("{reason} (exit code {})", termination.exit_code)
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
