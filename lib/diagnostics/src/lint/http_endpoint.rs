//! Lints for `HTTPEndpoint`s.

use serde_json::Value;

use super::problem::Problems;
use super::values::{text, url_problem};

pub(super) fn check(spec: &Value, found: &mut Problems) {
    if let Some(text) = url_problem(spec["baseUrl"].as_str().unwrap_or_default()) {
        found.ignored("spec.baseUrl", text);
    }
    let tls = &spec["clientTLS"];
    let is_set = |name: &str| {
        let document = &tls[name];
        text(&document["secretKeyRef"]["name"]).is_some() || !document["value"].is_null()
    };
    for (one, other) in [("certificate", "privateKey"), ("privateKey", "certificate")] {
        if is_set(one) && !is_set(other) {
            let text = format!("is missing; it is required when {one} is set");
            found.ignored(format!("spec.clientTLS.{other}"), text);
        }
    }
}
