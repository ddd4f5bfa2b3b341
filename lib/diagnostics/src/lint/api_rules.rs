//! Lints for `spec.api` of a Configuration. daprd skips a rule that matches no API, so an API that
//! the user meant to deny stays available.

use serde_json::Value;

use super::problem::Problems;
use super::values::list;

/// The APIs of daprd 1.18, each with the versions that a gRPC rule can name.
const APIS: [(&str, &[&str]); 18] = [
    ("actors", &["v1", "v1alpha1"]),
    ("bindings", &["v1"]),
    ("configuration", &["v1", "v1alpha1"]),
    ("conversation", &["v1alpha1", "v1alpha2"]),
    ("crypto", &["v1alpha1"]),
    ("healthz", &[]),
    ("invoke", &["v1"]),
    ("jobs", &["v1", "v1alpha1"]),
    ("lock", &["v1alpha1"]),
    ("metadata", &["v1"]),
    ("publish", &["v1", "v1alpha1"]),
    ("secrets", &["v1"]),
    ("shutdown", &["v1"]),
    ("state", &["v1", "v1alpha1"]),
    ("subscribe", &["v1alpha1"]),
    ("subtlecrypto", &["v1alpha1"]),
    ("unlock", &["v1alpha1"]),
    ("workflows", &["v1alpha1", "v1beta1"]),
];

/// Building blocks that daprd 1.18 does not have. Their rules are not checked.
const NEWER: [&str; 3] = ["binarystore", "search", "vector"];

/// The versions that an HTTP rule can name: those of the API groups, and those in the URL paths.
const HTTP_VERSIONS: [&str; 8] = [
    "v1",
    "v1alpha1",
    "v1alpha2",
    "v1beta1",
    "v1.0",
    "v1.0-alpha1",
    "v1.0-alpha2",
    "v1.0-beta1",
];

pub(super) fn check(api: &Value, found: &mut Problems) {
    for group in ["allowed", "denied"] {
        for (index, rule) in list(&api[group]) {
            if let Some((field, text)) = problem(rule) {
                let field = format!("spec.api.{group}[{index}].{field}");
                found.ignored(field, format!("{text}, so the rule matches no request"));
            }
        }
    }
}

/// Returns the field that keeps a rule from matching, and the cause.
fn problem(rule: &Value) -> Option<(&'static str, String)> {
    let [protocol, name, version] =
        ["protocol", "name", "version"].map(|field| rule[field].as_str().unwrap_or_default());
    let is_http = protocol.eq_ignore_ascii_case("http");
    if !is_http && protocol != "grpc" {
        return Some(("protocol", format!("{protocol:?} is not http or grpc")));
    }
    if NEWER.contains(&name) {
        return None;
    }
    // An HTTP rule also matches each route that starts with its name.
    let is_route = |api: &str| {
        let first_segment = name.split_once('/').map(|(first, _)| first);
        api.starts_with(name) || first_segment == Some(api)
    };
    let api = APIS
        .iter()
        .find(|(api, _)| *api == name || (is_http && is_route(api)));
    let versions = match api {
        Some(_) if is_http => &HTTP_VERSIONS[..],
        Some((_, versions)) if !versions.is_empty() => versions,
        _ => return Some(("name", format!("daprd 1.18 has no {protocol} API {name:?}"))),
    };
    let text = || format!("{version:?} is not {}", versions.join(" or "));
    (!versions.contains(&version)).then(|| ("version", text()))
}
