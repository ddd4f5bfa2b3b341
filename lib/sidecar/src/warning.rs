//! Admission warnings. A warning reports that a pod was admitted but will not work as its author
//! intended.

use std::fmt;

use trilby_diagnostics::Reason;
use trilby_model::quoted;

/// One entry in the `warnings` of an admission response. `kubectl` prints it to the user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    reason: Reason,
    text: String,
    is_fatal: bool,
}

// === impl Warning ===

impl Warning {
    /// Creates a warning with the given text and the reason `InvalidAnnotation`.
    pub fn new(text: impl Into<String>) -> Self {
        Self::with_reason(Reason::InvalidAnnotation, text)
    }

    pub(crate) fn with_reason(reason: Reason, text: impl Into<String>) -> Self {
        Self {
            reason,
            text: text.into(),
            is_fatal: false,
        }
    }

    /// Creates a warning about an annotation, in the format `<key>: "<value>" <problem>; <remedy>`.
    pub(crate) fn annotation(key: &str, value: &str, problem: &str, remedy: &str) -> Self {
        Self::new(format!("{key}: {} {problem}; {remedy}", quoted(value)))
    }

    /// Marks the warning as fatal: the problem prevents the pod or its sidecar from starting.
    #[must_use]
    pub fn fatal(self) -> Self {
        Self {
            is_fatal: true,
            ..self
        }
    }

    /// Returns true if the problem prevents the pod or its sidecar from starting.
    pub const fn is_fatal(&self) -> bool {
        self.is_fatal
    }

    /// Returns the reason under which Events and findings report the warning.
    pub const fn reason(&self) -> Reason {
        self.reason
    }

    /// Returns the text of the warning.
    pub fn as_str(&self) -> &str {
        &self.text
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_annotation_value_and_remedy() {
        let warning = Warning::annotation("dapr.io/app-port", "a\nb", "is not a port", "use 3000");
        assert_eq!(
            warning.as_str(),
            r#"dapr.io/app-port: "a\nb" is not a port; use 3000"#
        );
    }
}
