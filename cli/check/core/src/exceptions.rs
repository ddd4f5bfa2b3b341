//! What people do not want to hear of an object, or of a namespace.

use serde_json::Value;
use trilby_diagnostics::Reason;

use crate::finding::printable;

/// Annotation with reasons, and after a colon why they don't matter:
/// `NoSidecarResources, NoDeadLetterTopic: the broker keeps them`.
pub(crate) const IGNORE: &str = "trilby.dev/ignore";

/// Reasons that don't matter, and why.
#[derive(Clone, Debug)]
pub(crate) struct Exceptions {
    pub(crate) names: Vec<Box<str>>,
    because: Box<str>,
}

// === impl Exceptions ===

impl Exceptions {
    /// What the annotation of an object says, if it has it.
    pub(crate) fn read(object: &Value) -> Option<Self> {
        let text = object["metadata"]["annotations"][IGNORE].as_str()?;
        let (names, because) = text.split_once(':').unwrap_or((text, ""));
        let names = names.split([',', ' ']).filter(|name| !name.is_empty());
        Some(Self {
            names: names.take(Reason::ALL.len()).map(Box::from).collect(),
            because: printable(because.trim()).into(),
        })
    }

    /// Why something does not matter, if it is one of them.
    pub(crate) fn of(&self, name: &str) -> Option<&str> {
        let mut names = self.names.iter();
        names.any(|it| **it == *name).then_some(&*self.because)
    }
}
