//! Lints for `spec.api` of a Configuration. daprd skips a rule that matches no API, so an API that
//! the user meant to deny stays available.

use std::collections::BTreeSet;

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

/// The APIs whose version `v1` only an HTTP rule can name.
const HTTP_V1: [&str; 2] = ["healthz", "workflows"];

/// The versions in the URL paths, which an HTTP rule can name too.
const PATH_VERSIONS: [&str; 4] = ["v1.0", "v1.0-alpha1", "v1.0-alpha2", "v1.0-beta1"];

pub(super) fn check(api: &Value, found: &mut Problems) {
    for group in ["allowed", "denied"] {
        let rules = || list(&api[group]);
        let valid = rules().filter(|(_, rule)| problem(rule).is_none());
        let covered: BTreeSet<_> = valid.map(|(_, rule)| target(rule)).collect();
        let restricts = |is_http| covered.iter().any(|(other, _)| *other == is_http);
        let restricts_both = restricts(true) && restricts(false);
        for (index, rule) in rules() {
            if let Some((field, text)) = problem(rule) {
                // daprd allows every API of a protocol that has no rule in `allowed`.
                let is_exposed = match (group, field) {
                    ("allowed", _) => field == "protocol" && !restricts_both,
                    _ => field == "protocol" || !covered.contains(&target(rule)),
                };
                let field = format!("spec.api.{group}[{index}].{field}");
                let text = format!("{text}, so the rule matches no request");
                found.ineffective(field, text, is_exposed);
            }
        }
    }
}

/// Returns whether a rule is for HTTP, and the name of its API.
fn target(rule: &Value) -> (bool, &str) {
    let [protocol, name] =
        ["protocol", "name"].map(|field| rule[field].as_str().unwrap_or_default());
    (protocol.eq_ignore_ascii_case("http"), name)
}

/// Returns the field that keeps a rule from matching, and the cause.
fn problem(rule: &Value) -> Option<(&'static str, String)> {
    let [protocol, version] =
        ["protocol", "version"].map(|field| rule[field].as_str().unwrap_or_default());
    let (is_http, name) = target(rule);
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
        Some((api, versions)) if is_http => {
            let v1: &[&str] = if HTTP_V1.contains(api) { &["v1"] } else { &[] };
            [v1, versions, &PATH_VERSIONS].concat()
        }
        Some((_, versions)) if !versions.is_empty() => versions.to_vec(),
        _ => return Some(("name", format!("daprd 1.18 has no {protocol} API {name:?}"))),
    };
    let text = || format!("{version:?} is not {}", versions.join(" or "));
    (!versions.contains(&version)).then(|| ("version", text()))
}
