//! The list of suites in `suites.yaml`.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use serde::Deserialize;

/// What the failure of a suite means for a release.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Tier {
    /// The release workflow runs the suite, and publishes nothing if it fails.
    Blocking,
    /// The suite runs every week. A maintainer explains its failures.
    #[default]
    Informing,
}

/// One `cargo xtask` command, and one row of the page.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Suite {
    /// The name on the command line, in the names of files, and in the markers of pages.
    pub(super) name: String,
    #[serde(default)]
    pub(super) tier: Tier,
    /// What the suite tests, in Markdown.
    pub(super) description: String,
    /// The arguments of `cargo xtask`, separated by spaces.
    pub(super) command: String,
    /// The charts that the command draws, each with its path in the documentation.
    #[serde(default)]
    pub(super) images: BTreeMap<String, String>,
}

/// Returns all suites in the order in which they run.
pub(super) fn all() -> Result<Vec<Suite>> {
    serde_yaml::from_str(include_str!("suites.yaml")).context("failed to parse suites.yaml")
}

/// Returns the named suites, or the suites of `tier` if there are no names.
pub(super) fn select<'a>(
    suites: &'a [Suite],
    names: &[String],
    tier: Tier,
) -> Result<Vec<&'a Suite>> {
    if names.is_empty() {
        return Ok(suites.iter().filter(|suite| suite.tier == tier).collect());
    }
    let find = |name: &String| {
        let found = suites.iter().find(|suite| suite.name == *name);
        found.with_context(|| format!("unknown suite {name}; see docs/testing/results.md"))
    };
    names.iter().map(find).collect()
}
