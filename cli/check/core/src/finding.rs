//! Findings: the problems that the checks report.

use std::borrow::Cow;
use std::collections::BTreeSet;

use serde::Serialize;
use trilby_diagnostics::{Reason, Severity};

use crate::ObjectKey;

/// Maximum number of findings with the same reason for one object. A tenant can put thousands of
/// mistakes into one object.
const MAX_SIMILAR_FINDINGS: usize = 10;
/// Maximum length of text that may come from a tenant, in characters.
const MAX_TEXT_CHARS: usize = 1000;

/// A problem with an object, and its remedy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// The type of problem.
    pub reason: Reason,
    /// The severity of the problem.
    pub severity: Severity,
    /// The affected object.
    pub object: ObjectKey,
    /// The resource in the same namespace that causes the problem, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub related: Option<Box<ObjectKey>>,
    /// A one-line description of the problem, including the relevant values.
    pub message: String,
    /// A command to run or a change to make to fix the problem.
    pub remedy: Cow<'static, str>,
    /// The location of the object, if it comes from a manifest file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub place: Option<FileLocation>,
    /// True if the finding reveals information about namespaces other than the affected object's
    /// namespace.
    #[serde(skip)]
    pub reveals_other_namespaces: bool,
}

/// The location of an object in a manifest file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct FileLocation {
    /// The path of the file, as given on the command line.
    pub file: String,
    /// The line on which the object starts, counted from 1.
    pub line: usize,
}

/// Collects the findings of the checks.
#[derive(Debug, Default)]
pub(crate) struct Findings(pub(crate) Vec<Finding>);

// === impl Finding ===

impl Finding {
    /// Returns the affected object, followed by the related object if there is one.
    pub fn objects(&self) -> impl Iterator<Item = &ObjectKey> {
        [&self.object].into_iter().chain(self.related.as_deref())
    }
}

// === impl Findings ===

impl Findings {
    /// Returns the objects that already have a critical finding. Checks use this set to avoid
    /// reporting symptoms of a known cause.
    pub(crate) fn explained(&self) -> BTreeSet<ObjectKey> {
        let critical = self
            .0
            .iter()
            .filter(|finding| finding.severity == Severity::Critical);
        critical.flat_map(Finding::objects).cloned().collect()
    }

    /// Adds a finding with the default severity and remedy for `reason`. The caller can change the
    /// severity and the remedy in the returned finding.
    pub(crate) fn add(
        &mut self,
        reason: Reason,
        object: &ObjectKey,
        message: impl AsRef<str>,
    ) -> &mut Finding {
        let similar = self.0.iter().rev();
        let similar =
            similar.take_while(|finding| finding.reason == reason && finding.object == *object);
        if similar.count() == MAX_SIMILAR_FINDINGS {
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

/// Truncates untrusted text and makes it safe to print on one line.
pub(crate) fn printable(text: &str) -> String {
    trilby_model::printable(text, MAX_TEXT_CHARS)
}
