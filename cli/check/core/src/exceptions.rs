//! The `trilby.dev/ignore` annotation, which suppresses findings for an object or a namespace.

use serde_json::Value;
use trilby_diagnostics::Reason;

use crate::finding::printable;

/// Annotation that lists the finding reasons to ignore. A colon and a justification may follow the
/// list. For example: `NoSidecarResources, NoDeadLetterTopic: the broker keeps them`.
pub(crate) const IGNORE: &str = "trilby.dev/ignore";

/// A parsed `trilby.dev/ignore` annotation: the finding reasons to ignore, and the justification.
#[derive(Clone, Debug)]
pub(crate) struct Exceptions {
    pub(crate) names: Vec<Box<str>>,
    because: Box<str>,
}

// === impl Exceptions ===

impl Exceptions {
    /// Parses the ignore annotation of an object. Returns `None` if the object has none.
    pub(crate) fn read(object: &Value) -> Option<Self> {
        let text = object["metadata"]["annotations"][IGNORE].as_str()?;
        let (names, because) = text.split_once(':').unwrap_or((text, ""));
        let names = names.split([',', ' ']).filter(|name| !name.is_empty());
        Some(Self {
            names: names.take(Reason::FINDINGS.len()).map(Box::from).collect(),
            because: printable(because.trim()).into(),
        })
    }

    /// Returns the justification if the annotation ignores the finding reason `name`.
    pub(crate) fn of(&self, name: &str) -> Option<&str> {
        let mut names = self.names.iter();
        names
            .any(|ignored| **ignored == *name)
            .then_some(&*self.because)
    }
}
