//! Reads and checks the values in a resource.

use serde_json::Value;

/// Maximum edit distance at which a name counts as a misspelling of a known name.
const MAX_EDIT_DISTANCE: usize = 2;

/// Finds the name in `known` that is most similar to `name`, which may be misspelled. Returns
/// `None` if no known name is similar enough.
pub fn nearest<'a>(name: &str, known: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    // The edit distance takes time and memory in proportion to both lengths, and `name` is untrusted.
    let length = name.chars().count();
    let similar = known.filter(|known| known.chars().count().abs_diff(length) <= MAX_EDIT_DISTANCE);
    let distances = similar.map(|known| (strsim::damerau_levenshtein(name, known), known));
    let (distance, known) = distances.min()?;
    (distance <= MAX_EDIT_DISTANCE).then_some(known)
}

/// Returns `value` if it is a non-empty string.
pub(super) fn text(value: &Value) -> Option<&str> {
    value.as_str().filter(|text| !text.is_empty())
}

/// Iterates over the items of a JSON array with their indices. Yields nothing for other values.
pub(super) fn list(value: &Value) -> impl Iterator<Item = (usize, &Value)> {
    value.as_array().into_iter().flatten().enumerate()
}

/// Iterates over the entries of a JSON object. Yields nothing for other values.
pub(super) fn map(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// Returns an error message unless `url` is an HTTP or HTTPS URL with a host.
pub(super) fn url_problem(url: &str) -> Option<String> {
    let (scheme, host) = url.split_once("://").unwrap_or_default();
    let is_http = ["http", "https"]
        .iter()
        .any(|allowed| allowed.eq_ignore_ascii_case(scheme));
    let has_host = !host.is_empty() && !host.starts_with(['/', ':', '?', '#']);
    (!is_http || !has_host)
        .then(|| format!("{url:?} must be an http:// or https:// URL with a host"))
}
