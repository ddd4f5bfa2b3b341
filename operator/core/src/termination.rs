//! Why a container does not run, as the status of its pod tells.
//!
//! The injector has the kubelet keep the last lines of a sidecar that failed
//! (`terminationMessagePolicy: FallbackToLogsOnError`), so nobody needs its log for that.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ContainerStateTerminated, ContainerStatus, PodStatus};
use serde::Deserialize;
use serde_json::{Deserializer, Value};

/// More than this of a cause, in bytes, helps nobody.
const LONGEST: usize = 400;

/// What a container that is just being made waits for.
const USUAL: [&str; 2] = ["ContainerCreating", "PodInitializing"];

/// What a container waits for after it failed; how it failed says more.
const BACK_OFF: &str = "CrashLoopBackOff";

/// The exit code after SIGKILL, of which no log tells the cause.
const KILLED: i32 = 137;

/// How a container failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// What it said last, or what Kubernetes says.
    pub cause: String,
    /// When.
    pub at: Option<Timestamp>,
}

/// The status of a container of this name; a native sidecar is an init container.
pub fn container_status<'a>(pod: &'a PodStatus, name: &str) -> Option<&'a ContainerStatus> {
    let inits = pod.init_container_statuses.iter().flatten();
    let mut all = pod.container_statuses.iter().flatten().chain(inits);
    all.find(|it| it.name == name)
}

/// How a container failed last, whether or not it runs again.
pub fn last_failure(status: &ContainerStatus) -> Option<Failure> {
    let mut ends = [&status.state, &status.last_state]
        .into_iter()
        .filter_map(|it| it.as_ref()?.terminated.as_ref());
    let end = ends.find(|end| end.exit_code != 0)?;
    Some(Failure {
        cause: cause(end),
        at: end.finished_at.as_ref().map(|it| it.0),
    })
}

/// Why a container could not be started, such as an image or a Secret that is missing.
pub fn start_failure(status: &ContainerStatus) -> Option<String> {
    let waiting = status.state.as_ref()?.waiting.as_ref()?;
    let reason = waiting.reason.as_deref()?;
    if reason == BACK_OFF || USUAL.contains(&reason) {
        return None;
    }
    let message = waiting.message.as_deref().unwrap_or_default();
    Some(cut(format!("{reason}: {message}").trim_end_matches(": ")))
}

/// The words of a cause that may be Components: daprd names one as in `redis (state.redis/v1)` (Dapr:
/// `pkg/runtime/errors`).
pub fn component_names(cause: &str) -> impl Iterator<Item = &str> {
    let parts = cause.rsplit(" (").skip(1);
    parts.filter_map(|it| it.rsplit(' ').next())
}

fn cause(end: &ContainerStateTerminated) -> String {
    let message = end.message.as_deref().filter(|_| end.exit_code != KILLED);
    let message = message.unwrap_or_default();
    let lines = || message.lines().rev().filter(|line| !line.trim().is_empty());
    let is_error = |line: &&str| {
        ["level=fatal", "level=error"]
            .iter()
            .any(|it| line.contains(it))
    };
    if let Some(line) = lines().find(is_error).or_else(|| lines().next()) {
        return cut(&said(line));
    }
    let reason = end.reason.as_deref().unwrap_or("Error");
    format!("{reason} (exit code {})", end.exit_code)
}

/// The message in a line of a log, as daprd writes them: `level=fatal msg="..."`, or JSON.
fn said(line: &str) -> String {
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

fn cut(text: &str) -> String {
    text[..text.floor_char_boundary(LONGEST)].to_owned()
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

    fn ended(code: i32, reason: &str, message: &str) -> Value {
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
            (ended(code, "OOMKilled", message), json!({})),
            (running, ended(code, "OOMKilled", message)),
        ] {
            let failure = last_failure(&status(&state, &last)).unwrap();
            assert_eq!(failure.cause, expected);
        }
    }

    #[test]
    fn who_ended_well_did_not_fail() {
        let status = status(&json!({}), &ended(0, "Completed", "bye"));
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
    fn what_keeps_it_from_starting_is_named(
        #[case] reason: &str,
        #[case] message: &str,
        #[case] expected: Option<&str>,
    ) {
        let waiting = json!({"waiting": {"reason": reason, "message": message}});
        let found = start_failure(&status(&waiting, &json!({})));
        assert_eq!(found.as_deref(), expected);
    }
}
