//! What is wrong with a resource by itself: the field, what daprd makes of it, and the remedy.
//!
//! Only what the schema of a kind cannot say is looked for here. What keeps daprd from starting is
//! taken from Dapr's source: `pkg/runtime`, `pkg/config`, `pkg/acl`, `pkg/resiliency`, `pkg/expr`.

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

/// More of them in one resource are not told.
const MOST: usize = 8;

/// Letters to change at most until a name counts as misspelt.
const FEWEST_CHANGES: usize = 2;

/// Something that is wrong with a resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// Path of the field.
    pub field: String,
    /// What is wrong, and the remedy.
    pub text: String,
    /// What it does to sidecars that load the resource.
    pub effect: Effect,
}

/// What a mistake in a resource does to sidecars that load it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    /// They start, without what can't be used.
    Ignored,
    /// Some don't start: it depends on what the resource does not tell, such as the release of
    /// daprd.
    MayFail,
    /// They don't start, and running ones may end.
    Fails,
}

/// What is wrong with an object of a kind, such as `Component`; of many the worst.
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
        // The schema says all there is to say.
        _ => {}
    }
    found.0
}

/// Collects what is found.
#[derive(Default)]
struct Problems(Vec<Problem>);

impl fmt::Display for Problem {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}: {}", self.field, self.text)
    }
}

// === impl Effect ===

impl Effect {
    /// The effect where the resource may say `ignoreErrors`.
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
        if self.0.len() == MOST {
            // The worst decide whether sidecars start.
            let mildest = (0..MOST).rev().min_by_key(|at| self.0[*at].effect);
            let Some(at) = mildest.filter(|at| self.0[*at].effect < effect) else {
                return;
            };
            self.0.remove(at);
        }
        self.0.push(Problem {
            field: field.into(),
            text: text.into(),
            effect,
        });
    }

    /// Looks at a Go duration, if there is one. `instead` says what daprd does without it.
    fn duration(&mut self, field: impl Into<String>, value: &Value, instead: &str) {
        if let Some(text) = text(value)
            && text.parse::<GoDuration>().is_err()
        {
            let text = format!("{text:?} is not a valid duration; {instead}. Write it like 1m30s");
            self.ignored(field, text);
        }
    }
}

/// The one of these names that another is most probably meant to be, if it is spelt much like it.
pub fn nearest<'a>(name: &str, known: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let changes = known.map(|known| (strsim::damerau_levenshtein(name, known), known));
    let (fewest, known) = changes.min()?;
    (fewest <= FEWEST_CHANGES).then_some(known)
}

/// A text that says something.
fn text(value: &Value) -> Option<&str> {
    value.as_str().filter(|text| !text.is_empty())
}

/// The objects of a list, numbered.
fn list(value: &Value) -> impl Iterator<Item = (usize, &Value)> {
    value.as_array().into_iter().flatten().enumerate()
}

/// The entries of a map.
fn map(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// What is wrong with a URL that sidecars are to call, if anything.
fn url_problem(url: &str) -> Option<String> {
    let (scheme, host) = url.split_once("://").unwrap_or_default();
    let is_http = ["http", "https"]
        .iter()
        .any(|it| it.eq_ignore_ascii_case(scheme));
    let has_host = !host.is_empty() && !host.starts_with(['/', ':', '?', '#']);
    (!is_http || !has_host)
        .then(|| format!("{url:?} must be an http:// or https:// URL with a host"))
}

#[cfg(test)]
mod tests;
