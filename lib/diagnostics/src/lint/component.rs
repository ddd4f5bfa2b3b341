//! Components.

use std::collections::BTreeSet;

use serde_json::Value;
use trilby_config::GoDuration;

use super::component_types::{Support, support};
use super::{Effect, Problems, list, text};

/// What sidecars have a loader for (Dapr: `pkg/runtime/processor`).
const CATEGORIES: &str = "binarystore, bindings, configuration, conversation, crypto, lock, middleware, \
    pubsub, search, secretstores, state, vector";

/// A container that provides the type is injected with this annotation.
const PLUGGABLE: &str = "dapr.io/component-container";

pub(super) fn check(object: &Value, found: &mut Problems) {
    let spec = &object["spec"];
    let tolerated = spec["ignoreErrors"] == true;
    if let Some((effect, text)) = type_problem(object) {
        found.add("spec.type", text, effect.unless(tolerated));
    }
    if let Some(text) = text(&spec["initTimeout"])
        && text.parse::<GoDuration>().is_ok_and(is_never)
    {
        let text = format!("{text:?} leaves no time to start; write it like 30s, or leave it out");
        found.add("spec.initTimeout", text, Effect::Fails.unless(tolerated));
    }
    found.duration("spec.initTimeout", &spec["initTimeout"], "using 5s");
    check_metadata(&spec["metadata"], found);
}

fn type_problem(object: &Value) -> Option<(Effect, String)> {
    let spec = &object["spec"];
    let name = spec["type"].as_str().unwrap_or_default();
    let support = support(name, spec["version"].as_str().unwrap_or_default());
    if !has_category(name) {
        let hint = hint(&support);
        let text = format!("{name:?} must be <category>.<name> with one of {CATEGORIES}{hint}");
        return Some((Effect::Fails, text));
    }
    let is_pluggable = text(&object["metadata"]["annotations"][PLUGGABLE]).is_some();
    if is_pluggable || (spec["ignoreErrors"] == true && matches!(support, Support::Since(_))) {
        return None;
    }
    Some((Effect::MayFail, unsupported(name, &support)?))
}

/// What daprd has not built in may still come from a pluggable component or from another build of
/// daprd, so it is never refused.
fn unsupported(name: &str, support: &Support) -> Option<String> {
    Some(match support {
        Support::BuiltIn => return None,
        Support::Since(release) => {
            format!("{name:?} needs daprd {release} or later; older ones fail to start with it")
        }
        Support::OtherVersions(versions) => {
            let versions = versions.join(" or ");
            format!("daprd has {name:?} in other versions only; set spec.version to {versions}")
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

fn is_never(duration: GoDuration) -> bool {
    duration.as_std().is_none_or(|duration| duration.is_zero())
}

/// Sidecars compare names without regard to case.
fn check_metadata(metadata: &Value, found: &mut Problems) {
    let mut names = BTreeSet::new();
    for (index, entry) in list(metadata) {
        let field = format!("spec.metadata[{index}]");
        let Some(name) = text(&entry["name"]) else {
            found.ignored(format!("{field}.name"), "has no name and is not used");
            continue;
        };
        if !names.insert(name.to_lowercase()) {
            let text = format!("{name:?} is there twice and only one counts; remove the other");
            found.ignored(format!("{field}.name"), text);
        }
        if text(&entry["secretKeyRef"]["name"]).is_some() && is_given(&entry["value"]) {
            let text = "has a value beside its secretKeyRef, which wins; remove one";
            found.ignored(format!("{field}.value"), text);
        }
    }
}

fn is_given(value: &Value) -> bool {
    !value.is_null() && *value != ""
}
