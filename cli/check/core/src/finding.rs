//! What was found.

use std::borrow::Cow;
use std::collections::BTreeSet;

use serde::Serialize;
use trilby_diagnostics::{Reason, Severity};

use crate::ObjectKey;

/// Findings of one reason about one object; a tenant may write thousands of mistakes into it.
const MOST_ALIKE: usize = 10;
/// Characters of a text that a tenant may have written.
const LONGEST_TEXT: usize = 1000;

/// Something that is wrong, and what to do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// What it is called.
    pub reason: Reason,
    /// How bad it is.
    pub severity: Severity,
    /// What it is about.
    pub object: ObjectKey,
    /// The resource of the same namespace that causes it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub related: Option<Box<ObjectKey>>,
    /// What is wrong, with the values that matter; in one line.
    pub message: String,
    /// A command, or what to change.
    pub remedy: Cow<'static, str>,
    /// Where the object is written, if it came from a file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub place: Option<FileLocation>,
    /// True if the finding reveals what exists in namespaces other than that of its object.
    #[serde(skip)]
    pub reveals_other_namespaces: bool,
}

/// A line of a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct FileLocation {
    /// The file, as it was named.
    pub file: String,
    /// Where the object begins, from 1.
    pub line: usize,
}

/// Collects what is found.
#[derive(Debug, Default)]
pub(crate) struct Findings(pub(crate) Vec<Finding>);

// === impl Finding ===

impl Finding {
    /// Its object, and the related one.
    pub fn objects(&self) -> impl Iterator<Item = &ObjectKey> {
        [&self.object].into_iter().chain(self.related.as_deref())
    }
}

// === impl Findings ===

impl Findings {
    /// The objects of which something critical was found so far. What follows from that needs no entry of its own.
    pub(crate) fn explained(&self) -> BTreeSet<ObjectKey> {
        let critical = self.0.iter().filter(|it| it.severity == Severity::Critical);
        critical.flat_map(Finding::objects).cloned().collect()
    }

    /// Adds a finding with the usual severity and remedy of its reason; the caller may change them.
    pub(crate) fn add(
        &mut self,
        reason: Reason,
        object: &ObjectKey,
        message: impl AsRef<str>,
    ) -> &mut Finding {
        let alike = self.0.iter().rev();
        let alike = alike.take_while(|it| it.reason == reason && it.object == *object);
        if alike.count() == MOST_ALIKE {
            self.0.pop();
        }
        self.0.push(Finding {
            reason,
            severity: reason.severity(),
            object: object.clone(),
            related: None,
            message: printable(message.as_ref()),
            remedy: reason.remedy().into(),
            place: None,
            reveals_other_namespaces: false,
        });
        let last = self.0.len() - 1;
        &mut self.0[last]
    }
}

/// A tenant's text in one line, without commands for terminals or changes of direction.
pub(crate) fn printable(text: &str) -> String {
    let is_hidden = |it: char| {
        it.is_control() || matches!(it, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
    };
    let characters = text.chars().take(LONGEST_TEXT);
    characters
        .map(|it| if is_hidden(it) { ' ' } else { it })
        .collect()
}
