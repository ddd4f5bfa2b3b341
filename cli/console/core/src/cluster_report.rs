//! What one console sends to another.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use trilby_check_core::{Finding, Report};
use trilby_diagnostics::Severity;

/// In bytes; with it the report of a cluster in which everything is wrong is below 64 KiB.
const LONGEST_EXAMPLE: usize = 400;

/// The last report of each cluster that may send some, with when it came.
pub type ClusterReports = BTreeMap<String, Option<(Timestamp, ClusterReport)>>;

/// A cluster in a few numbers, and its findings but for advice. Consoles of different releases
/// understand each other: reasons are texts, and unknown fields are ignored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterReport {
    pub(crate) control_plane: Option<String>,
    pub(crate) apps: usize,
    pub(crate) roots_expire: Option<Timestamp>,
    /// Kinds that could not be read.
    pub(crate) not_read: Vec<String>,
    pub(crate) critical: Vec<Group>,
    pub(crate) warnings: Vec<Group>,
}

/// The findings of one reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Group {
    pub(crate) reason: String,
    pub(crate) objects: u32,
    /// The first object, and what is wrong with it.
    pub(crate) example: String,
}

// === impl ClusterReport ===

impl ClusterReport {
    /// The short form of a report.
    pub fn of(report: &Report) -> Self {
        let groups = |severity| {
            let all = report
                .findings
                .chunk_by(|a, b| (a.severity, a.reason) == (b.severity, b.reason));
            all.filter(|it| it[0].severity == severity)
                .map(group)
                .collect()
        };
        Self {
            control_plane: report.overview.control_plane.clone(),
            apps: report.overview.apps,
            roots_expire: report.overview.roots_expire,
            not_read: report.not_read.iter().map(|it| it.source.clone()).collect(),
            critical: groups(Severity::Critical),
            warnings: groups(Severity::Warning),
        }
    }
}

fn group(findings: &[Finding]) -> Group {
    let first = &findings[0];
    let mut example = format!("{}: {}", first.object, first.message);
    if example.len() > LONGEST_EXAMPLE {
        example.replace_range(example.floor_char_boundary(LONGEST_EXAMPLE).., "...");
    }
    Group {
        reason: first.reason.name().to_owned(),
        objects: findings.len().try_into().unwrap_or(u32::MAX),
        example,
    }
}
