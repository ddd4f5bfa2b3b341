//! The list of suites in `suites.yaml`.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use serde::Deserialize;

use super::checksums::Checksums;

/// One `cargo xtask` command, and one row of the page.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Suite {
    /// The name on the command line, in the names of files, and in the markers of pages.
    pub(super) name: String,
    /// The table of the page that has the suite's row.
    pub(super) section: String,
    /// The first cell of the row, in Markdown.
    pub(super) description: String,
    /// The arguments of `cargo xtask`, separated by spaces.
    pub(super) command: String,
    /// Whether the suite runs daprd, whose version then appears in the suite's row.
    #[serde(default)]
    pub(super) has_sidecars: bool,
    /// The parts of the build that the suite runs. An empty list selects all parts.
    #[serde(default)]
    pub(super) uses: Vec<String>,
    /// Git pathspecs that select the suite's own code. A change in it can be the fix of a failure.
    pub(super) tests: Vec<String>,
    /// The charts that the command draws, each with its path in the documentation.
    #[serde(default)]
    pub(super) images: BTreeMap<String, String>,
}

/// Returns all suites in the order in which they run.
pub(super) fn all() -> Result<Vec<Suite>> {
    serde_yaml::from_str(include_str!("suites.yaml")).context("failed to parse suites.yaml")
}

/// Returns the named suites, or all suites if there are no names.
pub(super) fn select<'a>(suites: &'a [Suite], names: &[String]) -> Result<Vec<&'a Suite>> {
    if names.is_empty() {
        return Ok(suites.iter().collect());
    }
    let find = |name: &String| {
        let found = suites.iter().find(|suite| suite.name == *name);
        found.with_context(|| format!("unknown suite {name}; see `cargo xtask qualify --list`"))
    };
    names.iter().map(find).collect()
}

// === impl Suite ===

impl Suite {
    /// Returns the checksums of the parts of `build` that the suite uses.
    pub(super) fn checksums(&self, build: &Checksums) -> Checksums {
        let mut used = build.clone();
        used.retain(|part, _| self.uses.is_empty() || self.uses.contains(part));
        used
    }
}
