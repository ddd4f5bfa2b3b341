//! `cargo xtask generate`: updates the files that are generated from the code.

use std::path::Path;

use anyhow::Result;
use trilby_test_tools::{Group, Progress, Tools};

use crate::{
    build::{self, Profile},
    helpers::run_command,
    nextest,
};

/// Each generated file has a test with this name that compares it with its source.
const GENERATORS: &str = "test(/_up_to_date$/)";

/// Rewrites the generated files that are out of date. Other files keep their timestamps, so that
/// Cargo does not rebuild their crates.
pub(crate) fn run(workspace: &Path) -> Result<()> {
    Tools::ensure(workspace, &[Group::Helm], Progress)?;
    // The list of flags is the `--help` output of these programs.
    build::services(workspace, Profile::Dev, Progress)?;
    let mut nextest = nextest::command(workspace, "default", Profile::Dev)?;
    nextest.args(["--ignore-default-filter", "--filterset", GENERATORS]);
    run_command(
        nextest.env("UPDATE_EXPECT", "1"),
        "see the failed tests above",
    )
}
