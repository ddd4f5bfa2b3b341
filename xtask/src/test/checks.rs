//! The checks of `cargo xtask test`. Each one installs what it needs, so it can also run alone.

use std::{path::Path, process::Command};

use anyhow::Result;
use trilby_cluster::Spec;
use trilby_packaging::debian::Requirement;
use trilby_test_postgres as postgres;
use trilby_test_process::output;
use trilby_test_tools::{Group, Progress, Tools, browser, debian, prometheus};

use crate::{
    build::{self, Profile},
    conformance, docs, graph,
    helpers::{self, concurrently, run_command},
    local, nextest, parity, quick,
};

/// One row of the summary.
#[derive(Clone, Copy)]
pub(super) struct Check {
    pub(super) name: &'static str,
    /// Runs the check in a workspace. The tests start the binaries of the profile.
    pub(super) run: fn(&Path, Profile) -> Result<()>,
}

pub(super) const FORMAT: Check = check("format", |workspace, _| format(workspace));
pub(super) const GRAPH: Check = check("dependency graph", |workspace, _| graph::check(workspace));
pub(super) const DOCS: Check = check("docs: spelling, Markdown and links", |workspace, _| {
    docs::check(workspace)
});
pub(super) const WORKFLOWS: Check = check("workflows", |workspace, _| workflows(workspace));
pub(super) const LICENSES: Check =
    check("licenses, bans and sources", |workspace, _| deny(workspace));
pub(super) const LINTS: Check = check("lints", |workspace, _| lints(workspace));
pub(super) const CHANGED_CRATES: Check =
    check("tests of changed crates", |workspace, _| changed(workspace));
pub(super) const BUILD: Check = check("build programs and tests", build_all);
pub(super) const UNIT: Check = check("unit, property and process tests", tests);
pub(super) const API_SERVER: Check = check("chart, API server and browser tests", api_server_tests);
pub(super) const PARITY: Check = check("parity with Dapr", parity::quick);
pub(super) const CLUSTER: Check = check("cluster tests", |workspace, profile| {
    cluster_tests(workspace, "cluster", profile, Spec::default())
});
pub(super) const BUILD_DAPR_SUITES: Check = check("build Dapr's short suites", |workspace, _| {
    Tools::ensure(workspace, &[Group::ShortE2eSuites], Progress).map(drop)
});
pub(super) const DAPR_SUITES: Check = check(
    "Dapr's short suites on the cluster",
    conformance::e2e::short,
);
pub(super) const LONG: Check = check("long cluster tests", |workspace, profile| {
    cluster_tests(workspace, "long", profile, Spec::default())
});
pub(super) const MIGRATION: Check =
    check("migration tests on the cluster", |workspace, profile| {
        cluster_tests(workspace, "migration", profile, Spec::default())
    });
pub(super) const TWO_NODES: Check = check("two-node cluster tests", |workspace, profile| {
    cluster_tests(workspace, "two-nodes", profile, Spec::with_nodes(2))
});

/// External binaries for the process tests. These tests run the binaries alongside Trilby's
/// services.
const PROCESS_TOOLS: [Group; 4] = [Group::Daprd, Group::DaprServices, Group::Etcd, Group::Cli];

const KILL: Requirement = ("/bin/kill", "procps");

/// The programs with which the tests of self-hosted mode build and inspect the Debian packages.
const PACKAGE_TOOLS: [Requirement; 2] = [
    ("/usr/bin/dh", "debhelper"),
    ("/usr/bin/systemd-analyze", "systemd"),
];

const fn check(name: &'static str, run: fn(&Path, Profile) -> Result<()>) -> Check {
    Check { name, run }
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

fn lints(workspace: &Path) -> Result<()> {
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

fn changed(workspace: &Path) -> Result<()> {
    let Some(mut tests) = quick::tests(workspace)? else {
        return Ok(());
    };
    if tests.start_programs {
        build::services(workspace, Profile::Dev, Progress)?;
        process_tools(workspace)?;
    }
    run_command(&mut tests.command, "see the failed tests above")
}

/// Builds everything before any test runs, so that no test waits for a compiler. The
/// Go and Rust builds run concurrently.
fn build_all(workspace: &Path, profile: Profile) -> Result<()> {
    let others = || {
        process_tools(workspace)?;
        api_server_tools(workspace)
    };
    concurrently(others, || {
        build::services(workspace, profile, Progress)?;
        let mut nextest = nextest::command(workspace, "default", profile)?;
        run_command(nextest.arg("--no-run"), "fix the compiler errors above")
    })
}

/// Runs the unit, property and process tests. The binaries are built first, because building them
/// inside a process test would make that test time out.
fn tests(workspace: &Path, profile: Profile) -> Result<()> {
    prepare_process_tests(workspace, profile)?;
    run_tier(workspace, "default", profile)
}

/// Builds and installs the programs that the process tests start.
pub(crate) fn prepare_process_tests(workspace: &Path, profile: Profile) -> Result<()> {
    build::services(workspace, profile, Progress)?;
    process_tools(workspace)
}

fn process_tools(workspace: &Path) -> Result<()> {
    debian::ensure(&[KILL], Progress)?;
    Tools::ensure(workspace, &PROCESS_TOOLS, Progress)?;
    postgres::ensure(workspace).map(drop)
}

fn api_server_tools(workspace: &Path) -> Result<()> {
    Tools::ensure(workspace, &[Group::Kubernetes], Progress)?;
    prometheus::ensure(Progress)?;
    browser::ensure(workspace, Progress)
}

fn api_server_tests(workspace: &Path, profile: Profile) -> Result<()> {
    api_server_tools(workspace)?;
    build::services(workspace, profile, Progress)?;
    run_tier(workspace, "api-server", profile)
}

/// Runs the tests of `tier`, which is a nextest profile, on a cluster with this `spec`.
pub(crate) fn cluster_tests(
    workspace: &Path,
    tier: &str,
    profile: Profile,
    spec: Spec,
) -> Result<()> {
    debian::ensure(&PACKAGE_TOOLS, Progress)?;
    process_tools(workspace)?;
    nextest::run(
        workspace,
        &mut local::nextest(workspace, tier, profile, spec)?,
        "add --keep-cluster to keep the cluster for debugging",
    )
}

fn run_tier(workspace: &Path, tier: &str, profile: Profile) -> Result<()> {
    let mut command = nextest::command(workspace, tier, profile)?;
    nextest::run(workspace, &mut command, "see the failed tests above")
}
