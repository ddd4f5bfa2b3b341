//! The summary of a cluster that one console sends to another.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use trilby_check_core::{Finding, Report};
use trilby_diagnostics::Severity;

/// Maximum length of the example finding in a group, in bytes. Longer examples are truncated, so a
/// report stays below 64 KiB even if every check has findings.
const MAX_EXAMPLE_BYTES: usize = 400;

/// The latest report from each cluster and its arrival time, by cluster name. Every cluster that is
/// allowed to send reports has an entry. The value is `None` until the first report arrives.
pub type ClusterReports = BTreeMap<String, Option<(Timestamp, ClusterReport)>>;

/// Key figures of a cluster, and its critical and warning findings.
///
/// The format is compatible across releases: reasons are plain strings, and unknown fields are
/// ignored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterReport {
    pub(crate) control_plane: Option<String>,
    pub(crate) apps: usize,
    pub(crate) roots_expire: Option<Timestamp>,
    /// Resource kinds that could not be read.
    pub(crate) not_read: Vec<String>,
    pub(crate) critical: Vec<Group>,
    pub(crate) warnings: Vec<Group>,
}

/// A summary of all findings that have the same reason and severity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Group {
    pub(crate) reason: String,
    pub(crate) objects: u32,
    /// The object and message of the first finding.
    pub(crate) example: String,
}

// === impl ClusterReport ===

impl ClusterReport {
    /// Summarizes the full report of a cluster.
    pub fn of(report: &Report) -> Self {
        let groups = |severity| {
            let all = report
                .findings
                .chunk_by(|a, b| (a.severity, a.reason) == (b.severity, b.reason));
            all.filter(|findings| findings[0].severity == severity)
                .map(group)
                .collect()
        };
        Self {
            control_plane: report.overview.control_plane.clone(),
            apps: report.overview.apps,
            roots_expire: report.overview.roots_expire,
            not_read: report
                .not_read
                .iter()
                .map(|unread| unread.source.clone())
                .collect(),
            critical: groups(Severity::Critical),
            warnings: groups(Severity::Warning),
        }
    }
}

fn group(findings: &[Finding]) -> Group {
    let first = &findings[0];
    let mut example = format!("{}: {}", first.object, first.message);
    if example.len() > MAX_EXAMPLE_BYTES {
        example.replace_range(example.floor_char_boundary(MAX_EXAMPLE_BYTES).., "...");
    }
    Group {
        reason: first.reason.name().to_owned(),
        objects: findings.len().try_into().unwrap_or(u32::MAX),
        example,
    }
}
