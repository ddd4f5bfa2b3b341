//! `cargo xtask lint`: checks the sources and the documentation, and runs no test.

mod scripts;

use std::{path::Path, process::Command};

use anyhow::Result;
use trilby_test_process::output;

use crate::{
    checks::{self, Check, Selection},
    docs, graph,
    helpers::{self, run_command},
};

/// Runs the selected checks, and prints a summary table.
pub(crate) fn run(workspace: &Path, selection: &Selection) -> Result<()> {
    let check = |name, run| Check::<()> { name, run };
    let selected = selection.apply(vec![
        check("format", |workspace, ()| format(workspace)),
        check("dependency graph", |workspace, ()| graph::check(workspace)),
        check("docs: spelling, Markdown and links", |workspace, ()| {
            docs::check(workspace)
        }),
        check("workflows", |workspace, ()| workflows(workspace)),
        check("scripts: Python, JavaScript, shell", |workspace, ()| {
            scripts::check(workspace)
        }),
        check("licenses, bans and sources", |workspace, ()| {
            deny(workspace)
        }),
        check("clippy", |workspace, ()| clippy(workspace)),
    ])?;
    checks::summary(&checks::run_all(workspace, &(), &selected))
}

fn cargo(workspace: &Path, args: &[&str]) -> Command {
    let mut cargo = Command::new("cargo");
    cargo.current_dir(workspace).args(args);
    cargo
}

fn format(workspace: &Path) -> Result<()> {
    run_command(
        &mut cargo(workspace, &["fmt", "--all", "--check"]),
        "run `cargo fmt --all`",
    )
}

fn clippy(workspace: &Path) -> Result<()> {
    let mut clippy = cargo(workspace, &["clippy", "--quiet", "--locked"]);
    // Cargo locks its target directory, so sharing it would block the tests.
    clippy.args(["--target-dir=target/clippy", "--workspace", "--all-targets"]);
    run_command(
        clippy.args(["--", "--deny", "warnings"]),
        "fix the Clippy findings above",
    )
}

fn workflows(workspace: &Path) -> Result<()> {
    let mut actionlint = helpers::ACTIONLINT.command(workspace)?;
    run_command(&mut actionlint, "fix the workflows in .github")
}

fn deny(workspace: &Path) -> Result<()> {
    // The check reads the crates of every platform, but a build downloads only those of the host.
    output(&mut cargo(workspace, &["fetch", "--locked"]))?;
    let mut deny = helpers::DENY.command(workspace)?;
    deny.args(["--offline", "check", "bans", "licenses", "sources"]);
    run_command(&mut deny, "see deny.toml for what is allowed and why")
}
