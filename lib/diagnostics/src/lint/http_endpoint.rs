//! Endpoints outside of Dapr that apps call.

use serde_json::Value;

use super::{Problems, text, url_problem};

pub(super) fn check(spec: &Value, found: &mut Problems) {
    if let Some(text) = url_problem(spec["baseUrl"].as_str().unwrap_or_default()) {
        found.ignored("spec.baseUrl", text);
    }
    let tls = &spec["clientTLS"];
    let given = |name: &str| {
        let document = &tls[name];
        text(&document["secretKeyRef"]["name"]).is_some() || !document["value"].is_null()
    };
    for (one, other) in [("certificate", "privateKey"), ("privateKey", "certificate")] {
        if given(one) && !given(other) {
            let text = format!("is missing, and {one} is no use without it");
            found.ignored(format!("spec.clientTLS.{other}"), text);
        }
    }
}
