//! Finds Helm values that have no effect in Trilby's chart, or less effect than in Dapr's.

use serde_json::Value;
use trilby_diagnostics::{
    Reason::{SidecarImageNotMirrored, ValueIgnored},
    Severity,
    lint::nearest,
};

use crate::finding::{Findings, printable};
use crate::{Facts, ObjectKey};

/// The values that have an effect, as nested maps. The chart's notes use the same file.
const KNOWN_VALUES: &str = include_str!("../../../../../charts/dapr/templates/_known_values.yaml");

/// Names that so many sections have that a match in another section is no hint.
const COMMON_NAMES: [&str; 4] = ["annotations", "enabled", "labels", "name"];

pub(super) fn ignored(facts: &Facts, findings: &mut Findings) {
    let Some(target) = facts.target.as_ref().filter(|target| target.is_trilby()) else {
        return;
    };
    let known = known_values();
    let is_strict = target.parsed("/global/strictValues") == Some(true);
    for path in unknown_paths(&target.values, &known) {
        let key = ObjectKey::new("HelmValue", "", &printable(&path.join(".")));
        let finding = findings.add(ValueIgnored, &key, "the value has no effect");
        if let Some(similar) = similar_path(&path, &known) {
            let similar = similar.join(".");
            finding.remedy = format!("remove the value, or use `{similar}` instead").into();
        }
        if is_strict {
            finding.severity = Severity::Critical;
        }
    }
}

/// Reports values that move the control plane's images to another registry, but not daprd's image.
/// In Dapr's chart, `global.registry` applies to both.
pub(super) fn registry(facts: &Facts, findings: &mut Findings) {
    let Some(target) = facts.target.as_ref().filter(|target| target.is_trilby()) else {
        return;
    };
    let registry = &target.values["global"]["registry"];
    let default = &known_values()["global"]["registry"][1];
    let image = &target.values["dapr_sidecar_injector"]["image"]["name"];
    if registry.is_string() && registry != default && image.as_str().is_none_or(str::is_empty) {
        let key = ObjectKey::new("HelmValue", "", "global.registry");
        let message = "the value does not apply to daprd, which is still pulled from ghcr.io";
        findings.add(SidecarImageNotMirrored, &key, message);
    }
}

/// Returns nested maps with `[type, default]` for each value.
fn known_values() -> Value {
    trilby_config::yaml::from_str(KNOWN_VALUES).unwrap_or_default()
}

/// Returns the entries of a map. Other values have none.
fn entries(section: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let entries = section.as_object().into_iter().flatten();
    entries.map(|(name, value)| (name.as_str(), value))
}

/// Returns the paths of the keys in `values` that `known` lacks.
fn unknown_paths<'a>(values: &'a Value, known: &Value) -> Vec<Vec<&'a str>> {
    let paths = entries(values).flat_map(|(name, value)| match &known[name] {
        Value::Null if !value.is_null() => vec![vec![name]],
        section @ Value::Object(_) => prefixed(name, unknown_paths(value, section)).collect(),
        _ => Vec::new(),
    });
    paths.collect()
}

/// Returns the paths of all keys in `section`, including nested keys.
fn all_paths(section: &Value) -> Vec<Vec<&str>> {
    let paths = entries(section)
        .flat_map(|(name, value)| prefixed(name, all_paths(value)).chain([vec![name]]));
    paths.collect()
}

fn prefixed<'a>(name: &'a str, paths: Vec<Vec<&'a str>>) -> impl Iterator<Item = Vec<&'a str>> {
    let paths = paths.into_iter();
    paths.map(move |path| [vec![name], path].concat())
}

/// Returns the known path that is nearest to `path`: a similar name in the same section, or else
/// the same name in another section. The same subchart is preferred, and then `global`. The
/// section of an optional feature comes last.
fn similar_path<'a>(path: &[&'a str], known: &'a Value) -> Option<Vec<&'a str>> {
    let (name, parents) = path.split_last()?;
    let siblings = entries(section_of(path, known)).map(|(sibling, _)| sibling);
    if let Some(sibling) = nearest(name, siblings) {
        return Some([parents, &[sibling]].concat());
    }
    let others = all_paths(known).into_iter();
    let others = others.filter(|other| other.last() == Some(name) && !COMMON_NAMES.contains(name));
    others.min_by_key(|other| {
        let top = other.first();
        let is_optional = section_of(other, known).get("enabled").is_some();
        (
            top != path.first(),
            top != Some(&"global"),
            other.len(),
            is_optional,
        )
    })
}

/// Returns the section of the known values that contains `path`, or null if there is none.
fn section_of<'a>(path: &[&str], known: &'a Value) -> &'a Value {
    let parents = path.split_last().map_or(path, |(_, parents)| parents);
    parents.iter().fold(known, |section, name| &section[name])
}
