//! A linter for individual Dapr resources. Each problem names the field, the effect on daprd and
//! the remedy.
//!
//! The linter checks only what a CRD schema cannot express. Some checks find errors that prevent
//! daprd from starting. These checks are based on Dapr's source code: `pkg/runtime`, `pkg/config`,
//! `pkg/acl`, `pkg/resiliency` and `pkg/expr`.

mod component;
mod component_types;
mod configuration;
mod expression;
mod http_endpoint;
mod mcp_server;
mod resiliency;
mod subscription;

use std::fmt;

use serde_json::Value;
use trilby_config::GoDuration;

/// Maximum number of problems reported for one resource.
const MAX_PROBLEMS: usize = 8;

/// Maximum edit distance at which a name counts as a misspelling of a known name.
const MAX_EDIT_DISTANCE: usize = 2;

/// A problem in one field of a resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// Path of the field.
    pub field: String,
    /// Description of the problem and its remedy.
    pub text: String,
    /// Effect on the sidecars that load the resource.
    pub effect: Effect,
}

/// The effect of a problem on the sidecars that load the resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    /// Sidecars start, but ignore the invalid part.
    Ignored,
    /// Sidecars may fail to start, depending on factors outside the resource, such as the daprd
    /// version.
    MayFail,
    /// Sidecars fail to start, and running sidecars may exit.
    Fails,
}

/// Returns the problems in the resource `object`. `kind` is the resource's kind, such as
/// `Component`. If there are too many problems, only the most severe ones are returned.
pub fn problems(kind: &str, object: &Value) -> Vec<Problem> {
    let mut found = Problems::default();
    let spec = &object["spec"];
    match kind {
        "Component" => component::check(object, &mut found),
        "Configuration" => configuration::check(spec, &mut found),
        "HTTPEndpoint" => http_endpoint::check(spec, &mut found),
        "MCPServer" => mcp_server::check(spec, &mut found),
        "Resiliency" => resiliency::check(spec, &mut found),
        "Subscription" => subscription::check(spec, &mut found),
        // The CRD schema fully validates the other kinds.
        _ => {}
    }
    found.0
}

/// Collects the problems of one resource.
#[derive(Default)]
struct Problems(Vec<Problem>);

impl fmt::Display for Problem {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}: {}", self.field, self.text)
    }
}

// === impl Effect ===

impl Effect {
    /// Returns [`Effect::Ignored`] if `ignored` is true, and `self` otherwise. Used for resources
    /// that can set `ignoreErrors`.
    #[must_use]
    pub fn unless(self, ignored: bool) -> Self {
        if ignored { Self::Ignored } else { self }
    }
}

// === impl Problems ===

impl Problems {
    fn ignored(&mut self, field: impl Into<String>, text: impl Into<String>) {
        self.add(field, text, Effect::Ignored);
    }

    fn fails(&mut self, field: impl Into<String>, text: impl Into<String>) {
        self.add(field, text, Effect::Fails);
    }

    fn add(&mut self, field: impl Into<String>, text: impl Into<String>, effect: Effect) {
        if self.0.len() == MAX_PROBLEMS {
            // Drop the mildest problem, because the most severe ones determine whether sidecars
            // start.
            let mildest = (0..MAX_PROBLEMS)
                .rev()
                .min_by_key(|index| self.0[*index].effect);
            let Some(index) = mildest.filter(|index| self.0[*index].effect < effect) else {
                return;
            };
            self.0.remove(index);
        }
        self.0.push(Problem {
            field: field.into(),
            text: text.into(),
            effect,
        });
    }

    /// Reports a problem if `value` is set but is not a valid Go duration. The `instead` argument
    /// describes how daprd handles the invalid value.
    fn duration(&mut self, field: impl Into<String>, value: &Value, instead: &str) {
        if let Some(text) = text(value)
            && text.parse::<GoDuration>().is_err()
        {
            let text = format!(
                "{text:?} is not a valid duration, so {instead}; use a value such as 1m30s"
            );
            self.ignored(field, text);
        }
    }
}

/// Finds the name in `known` that is most similar to `name`, which may be misspelled. Returns
/// `None` if no known name is similar enough.
pub fn nearest<'a>(name: &str, known: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let distances = known.map(|known| (strsim::damerau_levenshtein(name, known), known));
    let (distance, known) = distances.min()?;
    (distance <= MAX_EDIT_DISTANCE).then_some(known)
}

/// Returns `value` if it is a non-empty string.
fn text(value: &Value) -> Option<&str> {
    value.as_str().filter(|text| !text.is_empty())
}

/// Iterates over the items of a JSON array with their indices. Yields nothing for other values.
fn list(value: &Value) -> impl Iterator<Item = (usize, &Value)> {
    value.as_array().into_iter().flatten().enumerate()
}

/// Iterates over the entries of a JSON object. Yields nothing for other values.
fn map(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// Returns an error message unless `url` is an HTTP or HTTPS URL with a host.
fn url_problem(url: &str) -> Option<String> {
    let (scheme, host) = url.split_once("://").unwrap_or_default();
    let is_http = ["http", "https"]
        .iter()
        .any(|allowed| allowed.eq_ignore_ascii_case(scheme));
    let has_host = !host.is_empty() && !host.starts_with(['/', ':', '?', '#']);
    (!is_http || !has_host)
        .then(|| format!("{url:?} must be an http:// or https:// URL with a host"))
}

#[cfg(test)]
mod tests;
