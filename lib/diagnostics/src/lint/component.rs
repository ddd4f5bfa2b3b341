//! Lints for Components.

use std::collections::BTreeSet;

use serde_json::Value;
use trilby_config::GoDuration;

use super::component_types::{Support, support};
use super::encryption;
use super::problem::{Effect, Problems};
use super::values::{list, text};

/// Component categories that daprd can load (Dapr: `pkg/runtime/processor`).
const CATEGORIES: &str = "binarystore, bindings, configuration, conversation, crypto, lock, middleware, \
    pubsub, search, secretstores, state, vector";

/// Annotation that requests the injection of a pluggable component container. That container
/// implements the Component's type.
const PLUGGABLE: &str = "dapr.io/component-container";

pub(super) fn check(object: &Value, found: &mut Problems) {
    let spec = &object["spec"];
    let ignores_errors = spec["ignoreErrors"] == true;
    if let Some((effect, text)) = type_problem(object) {
        found.add("spec.type", text, effect.unless(ignores_errors));
    }
    if let Some(text) = text(&spec["initTimeout"])
        && text.parse::<GoDuration>().is_ok_and(is_non_positive)
    {
        let text = format!(
            "{text:?} leaves no time for initialization; use a positive duration such as 30s, or \
             omit the field"
        );
        found.add(
            "spec.initTimeout",
            text,
            Effect::Fails.unless(ignores_errors),
        );
    }
    found.duration("spec.initTimeout", &spec["initTimeout"], "daprd uses 5s");
    check_metadata(&spec["metadata"], found);
    encryption::check(spec, found);
    found.env_refs("spec.metadata", &spec["metadata"]);
}

/// Returns the first daprd release that has the type of the Component `object`, such as `1.19.0`.
/// Returns `None` if every supported release has the type, or if it is not built into daprd.
pub fn component_type_since(object: &Value) -> Option<&'static str> {
    match type_support(&object["spec"]) {
        Support::Since(release) if !is_pluggable(object) => Some(release),
        _ => None,
    }
}

fn type_support(spec: &Value) -> Support {
    let field = |name: &str| spec[name].as_str().unwrap_or_default();
    support(field("type"), field("version"))
}

fn is_pluggable(object: &Value) -> bool {
    text(&object["metadata"]["annotations"][PLUGGABLE]).is_some()
}

fn type_problem(object: &Value) -> Option<(Effect, String)> {
    let spec = &object["spec"];
    let name = spec["type"].as_str().unwrap_or_default();
    let support = type_support(spec);
    if !has_category(name) {
        let hint = hint(&support);
        let text = format!(
            "{name:?} must be <category>.<name>, where the category is one of {CATEGORIES}{hint}"
        );
        return Some((Effect::Fails, text));
    }
    if is_pluggable(object)
        || (spec["ignoreErrors"] == true && matches!(support, Support::Since(_)))
    {
        return None;
    }
    Some((Effect::MayFail, unsupported(name, &support)?))
}

/// Returns a message if the component type, or the requested version of that type, is not built
/// into daprd.
///
/// Such a Component is never rejected, because a pluggable component or a custom build of daprd may
/// provide the type.
fn unsupported(name: &str, support: &Support) -> Option<String> {
    Some(match support {
        Support::BuiltIn => return None,
        Support::Since(release) => {
            format!("{name:?} needs daprd {release} or later; older versions fail to start with it")
        }
        Support::OtherVersions(versions) => {
            let versions = versions.join(" or ");
            format!(
                "daprd does not support this version of {name:?}; set spec.version to {versions}"
            )
        }
        Support::Unknown(_) => format!(
            "{name:?} is not a built-in type of daprd 1.18 or 1.19{}; daprd fails to start with it, \
             unless a pluggable component provides it",
            hint(support)
        ),
    })
}

fn hint(support: &Support) -> String {
    match support {
        Support::Unknown(Some(nearest)) => format!(" (did you mean {nearest}?)"),
        _ => String::new(),
    }
}

fn has_category(name: &str) -> bool {
    let parts = name.split_once('.');
    let is_known = |category| CATEGORIES.split(", ").any(|known| known == category);
    parts.is_some_and(|(category, name)| is_known(category) && !name.is_empty())
}

fn is_non_positive(duration: GoDuration) -> bool {
    duration.as_std().is_none_or(|duration| duration.is_zero())
}

/// Checks the entries of `spec.metadata`. daprd compares their names case-insensitively.
fn check_metadata(metadata: &Value, found: &mut Problems) {
    let mut names = BTreeSet::new();
    for (index, entry) in list(metadata) {
        let field = format!("spec.metadata[{index}]");
        let Some(name) = text(&entry["name"]) else {
            found.ignored(
                format!("{field}.name"),
                "is missing, so the entry is ignored",
            );
            continue;
        };
        if !names.insert(name.to_lowercase()) {
            let text = format!(
                "{name:?} is listed twice and only one entry is used; remove the duplicate"
            );
            found.ignored(format!("{field}.name"), text);
        }
        if text(&entry["secretKeyRef"]["name"]).is_some() && is_set(&entry["value"]) {
            let text = "is ignored because secretKeyRef takes precedence; remove one of the two";
            found.ignored(format!("{field}.value"), text);
        }
    }
}

fn is_set(value: &Value) -> bool {
    !value.is_null() && *value != ""
}
