//! Lints for `MCPServer`s.

use serde_json::Value;

use super::problem::{Effect, Problems};
use super::values::url_problem;

pub(super) fn check(spec: &Value, found: &mut Problems) {
    let effect = Effect::Fails.unless(spec["ignoreErrors"] == true);
    let endpoint = &spec["endpoint"];
    if endpoint["stdio"].is_object() {
        let text = "is not supported on Kubernetes; use streamableHTTP or sse";
        found.add("spec.endpoint.stdio", text, effect);
    }
    for transport in ["streamableHTTP", "sse"] {
        let url = endpoint[transport]["url"].as_str();
        if let Some(text) = url.and_then(url_problem) {
            found.add(format!("spec.endpoint.{transport}.url"), text, effect);
        }
    }
    for transport in ["streamableHTTP", "sse"] {
        let field = format!("spec.endpoint.{transport}.timeout");
        found.duration(field, &endpoint[transport]["timeout"], "daprd ignores it");
    }
}
