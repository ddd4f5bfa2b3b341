//! `cargo xtask test`: runs all checks, from formatting to tests with real pods.

use std::{
    path::Path,
    process::Command,
    time::{Duration, Instant, SystemTime},
};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use trilby_cluster::{Cluster, Group, Lock, Progress, Tools, browser, prometheus};

use crate::{
    build::{self, Profile},
    conformance, demo, docs, generate, graph,
    helpers::{self, run_command},
    parity, quick, slowest,
};

/// Arguments of `cargo xtask test`.
#[derive(Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct Test {
    /// Run only the pre-commit checks: formatting, dependency graph, lints, and tests of changed
    /// crates
    #[arg(long, conflicts_with_all = ["no_cluster", "long", "keep_cluster"])]
    quick: bool,
    /// Skip the checks that need root and a local cluster
    #[arg(long)]
    no_cluster: bool,
    /// Also run the long tests (about 45 minutes). These tests switch control planes during traffic
    /// and disconnect a node
    #[arg(long, conflicts_with = "no_cluster")]
    long: bool,
    /// Run only the checks whose name starts with NAME, such as unit, chart or cluster
    #[arg(long, value_name = "NAME")]
    only: Option<String>,
    /// Keep the local cluster running after the tests
    #[arg(long)]
    keep_cluster: bool,
}

type Check = (&'static str, fn(&Path) -> Result<()>);

/// Checks that need no cluster, ordered to find mistakes as early as possible. These checks never
/// run concurrently with the cluster tests. On a slow host, the cluster's pods and daemons would
/// leave too little CPU for the checks.
const CHECKS: [Check; 10] = [
    ("format", format),
    ("dependency graph", graph::check),
    ("generated files", generate::check),
    ("docs: spelling, Markdown and links", docs::check),
    ("workflows", workflows),
    ("lints", lints),
    ("licenses, bans and sources", deny),
    ("build programs and tests", build_all),
    ("unit, property and process tests", tests),
    ("chart, API server and browser tests", api_server_tests),
];
const QUICK_CHECKS: [Check; 4] = [
    ("format", format),
    ("dependency graph", graph::check),
    ("lints", lints),
    ("tests of changed crates", changed),
];
const CLUSTER_CHECK: Check = ("cluster tests", |workspace| {
    cluster_tests(workspace, "cluster", 1)
});
const PARITY_CHECK: Check = ("parity with Dapr", parity::quick);
const DAPR_E2E_CHECK: Check = (
    "Dapr's short suites on the cluster",
    conformance::e2e::short,
);
const LONG_CHECK: Check = ("long cluster tests", |workspace| {
    cluster_tests(workspace, "long", 1)
});
const TWO_NODE_CHECK: Check = ("two-node cluster tests", |workspace| {
    cluster_tests(workspace, "two-nodes", 2)
});

/// External binaries for the process tests. These tests run the binaries alongside Trilby's
/// services.
const PROCESS_TOOLS: [Group; 4] = [Group::Daprd, Group::DaprServices, Group::Etcd, Group::Cli];

// === impl Test ===

impl Test {
    fn checks(&self) -> Result<Vec<Check>> {
        let mut checks = match self {
            Self { quick: true, .. } => QUICK_CHECKS.to_vec(),
            Self {
                no_cluster: true, ..
            } => CHECKS.to_vec(),
            Self { long: true, .. } => [
                &CHECKS[..],
                &[
                    PARITY_CHECK,
                    CLUSTER_CHECK,
                    DAPR_E2E_CHECK,
                    LONG_CHECK,
                    TWO_NODE_CHECK,
                ],
            ]
            .concat(),
            _ => [&CHECKS[..], &[PARITY_CHECK, CLUSTER_CHECK, DAPR_E2E_CHECK]].concat(),
        };
        let names: Vec<_> = checks.iter().map(|(name, _)| *name).collect();
        checks.retain(|(name, _)| {
            self.only
                .as_ref()
                .is_none_or(|prefix| name.starts_with(prefix))
        });
        ensure!(
            !checks.is_empty(),
            "--only matches no check; available checks: {}",
            names.join("; ")
        );
        Ok(checks)
    }
}

/// Runs all selected checks, even if some fail, and prints a summary table.
pub(crate) fn run(workspace: &Path, args: &Test) -> Result<()> {
    let checks = args.checks()?;
    let has_cluster = checks.iter().any(|(name, _)| name.contains("cluster"));
    let lock = has_cluster.then(Lock::command).transpose();
    let _lock = lock
        .context("no checks were run (use `--no-cluster` to skip those that need the cluster)")?;
    let start = SystemTime::now();
    let run = |(name, check): &Check| timed(name, || check(workspace));
    let mut results: Vec<_> = checks.iter().map(run).collect();
    if has_cluster && !args.keep_cluster {
        results.push(timed("stop the local cluster", || {
            Cluster::new(workspace)?.down(Progress)
        }));
    }
    slowest::print(workspace, start);
    summary(&results)
}

type Outcome = (&'static str, Duration, Result<()>);

fn timed(name: &'static str, check: impl FnOnce() -> Result<()>) -> Outcome {
    eprintln!("\n== {name}");
    let start = Instant::now();
    let result = check();
    if let Err(error) = &result {
        eprintln!("{error:#}");
    }
    (name, start.elapsed(), result)
}

fn summary(results: &[Outcome]) -> Result<()> {
    println!("\n{:<34} {:>7}  result", "check", "seconds");
    for (name, duration, result) in results {
        let verdict = match result {
            Ok(()) => "passed".to_owned(),
            Err(error) => format!("FAILED: {}", first_line(&format!("{error:#}"))),
        };
        println!("{name:<34} {:>7.1}  {verdict}", duration.as_secs_f32());
    }
    let failed = results
        .iter()
        .filter(|(_, _, result)| result.is_err())
        .count();
    println!("{} passed, {failed} failed", results.len() - failed);
    if failed == 0 {
        Ok(())
    } else {
        bail!("{failed} checks failed; see the output above")
    }
}

fn first_line(text: &str) -> &str {
    text.lines().next().unwrap_or_default()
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
    let args = ["clippy", "--locked", "--workspace", "--all-targets", "--"];
    let mut clippy = cargo(workspace, &args);
    run_command(
        clippy.args(["--deny", "warnings"]),
        "fix the Clippy findings above",
    )
}

fn workflows(workspace: &Path) -> Result<()> {
    let mut actionlint = helpers::ACTIONLINT.command(workspace)?;
    run_command(&mut actionlint, "fix the workflows in .github")
}

fn deny(workspace: &Path) -> Result<()> {
    let mut deny = helpers::DENY.command(workspace)?;
    deny.args(["--offline", "check", "bans", "licenses", "sources"]);
    run_command(&mut deny, "see deny.toml for what is allowed and why")
}

fn changed(workspace: &Path) -> Result<()> {
    let tests = quick::tests(workspace)?;
    tests.map_or(Ok(()), |mut tests| {
        run_command(&mut tests, "see the failed tests above")
    })
}

/// Builds everything before any test runs, so that compilers do not compete with tests for CPU. The
/// Go and Rust builds run concurrently.
fn build_all(workspace: &Path) -> Result<()> {
    let others = || {
        Tools::ensure(workspace, &PROCESS_TOOLS, Progress)?;
        api_server_tools(workspace)
    };
    demo::concurrently(others, || {
        build::services(workspace, Profile::Dev, Progress)?;
        let mut nextest = helpers::nextest(workspace, "default")?;
        run_command(nextest.arg("--no-run"), "fix the compiler errors above")
    })
}

/// Runs the unit, property and process tests. The binaries are built first, because building them
/// inside a process test would make that test time out.
fn tests(workspace: &Path) -> Result<()> {
    build::services(workspace, Profile::Dev, Progress)?;
    Tools::ensure(workspace, &PROCESS_TOOLS, Progress)?;
    nextest(workspace, "default")
}

fn api_server_tools(workspace: &Path) -> Result<()> {
    Tools::ensure(workspace, &[Group::Kubernetes], Progress)?;
    prometheus::ensure(Progress)?;
    browser::ensure(workspace, Progress)
}

fn api_server_tests(workspace: &Path) -> Result<()> {
    api_server_tools(workspace)?;
    nextest(workspace, "api-server")
}

fn cluster_tests(workspace: &Path, profile: &str, nodes: u8) -> Result<()> {
    run_command(
        &mut cluster_nextest(workspace, profile, nodes)?,
        "run `cargo xtask test --keep-cluster` to keep the cluster for debugging",
    )
}

/// Starts the local cluster, and returns the command that runs the tests of a nextest profile on it.
pub(crate) fn cluster_nextest(workspace: &Path, profile: &str, nodes: u8) -> Result<Command> {
    let (cluster, images) = demo::prepare(workspace, Profile::Dev, nodes)?;
    let mut nextest = helpers::nextest(workspace, profile)?;
    nextest
        .env("TRILBY_TAG", images.tag)
        .env("TRILBY_DAPRD", images.daprd);
    nextest.env("KUBECONFIG", cluster.kubeconfig());
    Ok(nextest)
}

fn nextest(workspace: &Path, profile: &str) -> Result<()> {
    run_command(
        &mut helpers::nextest(workspace, profile)?,
        "see the failed tests above",
    )
}
