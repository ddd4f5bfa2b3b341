//! Formats the lint results of one Dapr resource.

use std::fmt::Write;

use serde_json::Value;
use trilby_diagnostics::lint::{Effect, problems};

use super::outcome::subject;

/// Lints a Dapr resource. Returns the results as YAML comments, and a flag. The flag is true if the
/// resource prevents daprd from starting. Returns `None` if `object` is not a Dapr resource.
pub(super) fn outcome(object: &Value, namespace: &str) -> Option<(String, bool)> {
    let version = object["apiVersion"].as_str()?;
    if !version.starts_with("dapr.io/") {
        return None;
    }
    let problems = problems(object["kind"].as_str()?, object);
    let fails = problems
        .iter()
        .any(|problem| problem.effect == Effect::Fails);
    let headline = match problems.len() {
        0 => "no problems found",
        _ if fails => "daprd fails to start with this resource",
        _ => "daprd ignores part of this resource, or may fail to start",
    };
    let mut text = format!("---\n# {}: {headline}\n", subject(object, namespace));
    for problem in problems {
        // Writing to a `String` cannot fail.
        let _ = writeln!(text, "# warning: {problem}");
    }
    Some((text, fails))
}
