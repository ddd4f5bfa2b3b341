//! What a user is told about a pod that was admitted differently from what its author meant.

use std::fmt;

use trilby_model::quoted;

/// One line for the `warnings` of an admission response; `kubectl` prints it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    text: String,
    is_fatal: bool,
}

// === impl Warning ===

impl Warning {
    /// A warning in free words.
    pub fn new(text: impl Into<String>) -> Self {
        Self {
            text: text.into(),
            is_fatal: false,
        }
    }

    /// Names an annotation, its value, what is wrong with it, and what to write instead.
    pub(crate) fn annotation(key: &str, value: &str, problem: &str, remedy: &str) -> Self {
        Self::new(format!("{key}: {} {problem}; {remedy}", quoted(value)))
    }

    /// The same, where the pod or its sidecar does not start for it.
    #[must_use]
    pub fn fatal(self) -> Self {
        Self {
            is_fatal: true,
            ..self
        }
    }

    /// Whether the pod or its sidecar does not start for it.
    pub const fn is_fatal(&self) -> bool {
        self.is_fatal
    }

    /// The text.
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
        let warning = Warning::annotation("dapr.io/app-port", "a\nb", "is no port", "write 3000");
        assert_eq!(
            warning.as_str(),
            r#"dapr.io/app-port: "a\nb" is no port; write 3000"#
        );
    }
}
