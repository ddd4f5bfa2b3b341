//! Lints for `HTTPEndpoint`s.

use serde_json::Value;

use super::problem::{Effect, Problems};
use super::values::{text, url_problem};

pub(super) fn check(spec: &Value, found: &mut Problems) {
    if let Some(text) = url_problem(spec["baseUrl"].as_str().unwrap_or_default()) {
        found.ignored("spec.baseUrl", text);
    }
    found.env_refs("spec.headers", &spec["headers"]);
    if spec["clientTLS"].is_object() {
        check_tls(&spec["clientTLS"], found);
    }
}

/// Checks `spec.clientTLS`. daprd panics on a private key without a certificate. It also panics on
/// `renegotiation` without a CA or a private key, and the CRD sets a default for that field (Dapr:
/// `pkg/runtime/channels`).
fn check_tls(tls: &Value, found: &mut Problems) {
    let has_secret = |name: &str| text(&tls[name]["secretKeyRef"]["name"]).is_some();
    let is_set = |name: &str| has_secret(name) || !tls[name]["value"].is_null();
    let panics = !is_set("rootCA") && !is_set("privateKey") && tls["renegotiation"].is_string();
    let missing = |other: &str| format!("is missing; it is required when {other} is set");
    match (is_set("certificate"), is_set("privateKey")) {
        (false, true) => found.fails("spec.clientTLS.certificate", missing("privateKey")),
        (true, false) => {
            let effect = Effect::Fails.unless(!panics);
            found.add("spec.clientTLS.privateKey", missing("certificate"), effect);
        }
        (false, false) if panics => {
            let text = "needs rootCA, or certificate and privateKey; set them, or remove clientTLS";
            found.fails("spec.clientTLS", text);
        }
        _ => {}
    }
    for name in ["rootCA", "certificate", "privateKey"] {
        if let Some(value) = tls[name]["value"].as_str()
            && !has_secret(name)
            && !value.contains("-----BEGIN ")
        {
            let text = "is not a PEM document, so daprd can call neither its app nor any \
                HTTPEndpoint; use the PEM text without base64 encoding";
            found.ignored(format!("spec.clientTLS.{name}.value"), text);
        }
    }
}
