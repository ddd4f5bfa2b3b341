//! A problem in a resource, and the collection of problems.

use std::fmt;

use serde_json::Value;
use trilby_config::GoDuration;

use super::values::{list, text};

/// Maximum number of problems reported for one resource.
pub(super) const MAX_PROBLEMS: usize = 8;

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
    /// daprd would run without encryption or an access rule that the resource asks for, so the
    /// operator withholds the resource.
    Unprotected,
}

/// Collects the problems of one resource.
#[derive(Default)]
pub(super) struct Problems(pub(super) Vec<Problem>);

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
    pub(super) fn ignored(&mut self, field: impl Into<String>, text: impl Into<String>) {
        self.add(field, text, Effect::Ignored);
    }

    pub(super) fn fails(&mut self, field: impl Into<String>, text: impl Into<String>) {
        self.add(field, text, Effect::Fails);
    }

    /// Reports a setting that has no effect. `is_exposed` is true if the app is unprotected as a
    /// result.
    pub(super) fn ineffective(
        &mut self,
        field: impl Into<String>,
        text: impl Into<String>,
        is_exposed: bool,
    ) {
        self.add(field, text, Effect::Unprotected.unless(!is_exposed));
    }

    pub(super) fn add(
        &mut self,
        field: impl Into<String>,
        text: impl Into<String>,
        effect: Effect,
    ) {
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
    pub(super) fn duration(&mut self, field: impl Into<String>, value: &Value, instead: &str) {
        if let Some(text) = text(value)
            && text.parse::<GoDuration>().is_err()
        {
            let text = format!(
                "{text:?} is not a valid duration, so {instead}; use a value such as 1m30s"
            );
            self.ignored(field, text);
        }
    }

    /// Reports a problem if `value` is set but is not a valid Go duration, for a field that daprd
    /// parses while it decodes the resource. `ignoreErrors` does not apply to such an error.
    pub(super) fn typed_duration(&mut self, field: impl Into<String>, value: &Value) {
        if let Some(text) = value.as_str()
            && text.parse::<GoDuration>().is_err()
        {
            let text = format!("{text:?} is not a valid duration; use a value such as 1m30s");
            self.fails(field, text);
        }
    }

    /// Reports each entry of the list at `field` whose `envRef` names a variable that daprd does not
    /// expose (Dapr: `pkg/runtime/processor/secret`).
    pub(super) fn env_refs(&mut self, field: &str, entries: &Value) {
        for (index, entry) in list(entries) {
            let name = text(&entry["envRef"]).unwrap_or_default().to_uppercase();
            if name.starts_with("DAPR_") || name == "APP_API_TOKEN" || name.contains(' ') {
                let text = "is ignored, because daprd does not read APP_API_TOKEN, names that start \
                    with DAPR_ or names with spaces; use another variable";
                self.ignored(format!("{field}[{index}].envRef"), text);
            }
        }
    }
}
