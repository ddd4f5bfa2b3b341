//! Lints for `MCPServer`s.

use serde_json::Value;

use super::problem::{Effect, Problems};
use super::values::{text, url_problem};

pub(super) fn check(spec: &Value, found: &mut Problems) {
    let effect = Effect::Fails.unless(spec["ignoreErrors"] == true);
    let endpoint = &spec["endpoint"];
    if endpoint["stdio"].is_object() {
        let text = "is not supported on Kubernetes; use streamableHTTP or sse";
        found.add("spec.endpoint.stdio", text, effect);
    }
    for name in ["streamableHTTP", "sse"] {
        let field = format!("spec.endpoint.{name}");
        let transport = &endpoint[name];
        if let Some(text) = transport["url"].as_str().and_then(url_problem) {
            found.add(format!("{field}.url"), text, effect);
        }
        found.typed_duration(format!("{field}.timeout"), &transport["timeout"]);
        found.env_refs(&format!("{field}.headers"), &transport["headers"]);
        if let Some((path, text)) = oauth2_problem(&transport["auth"]) {
            found.add(
                format!("{field}.auth.{path}"),
                text,
                effect.min(Effect::MayFail),
            );
        }
    }
}

/// Returns the field that keeps daprd from reading the OAuth 2.0 client secret, and the remedy.
fn oauth2_problem(auth: &Value) -> Option<(&'static str, &'static str)> {
    let reference = &auth.get("oauth2")?["secretKeyRef"];
    if text(&reference["name"]).is_none() || text(&reference["key"]).is_none() {
        let text = "needs a name and a key, or daprd cannot read the client secret";
        return Some(("oauth2.secretKeyRef", text));
    }
    let text = "is empty, so daprd cannot read the client secret; remove the field";
    (auth["secretStore"] == "").then_some(("secretStore", text))
}
