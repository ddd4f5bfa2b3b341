//! What daprd makes of a resource of Dapr, as it is printed.

use std::fmt::Write;

use serde_json::Value;
use trilby_diagnostics::lint::{Effect, problems};

use super::outcome::subject;

/// What is said about a resource as the comments of a YAML document, and whether daprd fails to
/// start with it. None for other objects.
pub(super) fn outcome(object: &Value, namespace: &str) -> Option<(String, bool)> {
    let version = object["apiVersion"].as_str()?;
    if !version.starts_with("dapr.io/") {
        return None;
    }
    let problems = problems(object["kind"].as_str()?, object);
    let refused = problems.iter().any(|it| it.effect == Effect::Fails);
    let headline = match problems.len() {
        0 => "no problem was found",
        _ if refused => "daprd fails to start with it",
        _ => "daprd does not use all of it, or may fail to start",
    };
    let mut text = format!("---\n# {}: {headline}\n", subject(object, namespace));
    for problem in problems {
        // Writing to a text can't fail.
        let _ = writeln!(text, "# warning: {problem}");
    }
    Some((text, refused))
}
