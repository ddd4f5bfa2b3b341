//! `cargo xtask test`: every check there is, from format to real pods.

use std::{
    path::Path,
    process::Command,
    time::{Duration, Instant, SystemTime},
};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use trilby_cluster::{Cluster, Group, Lock, Progress, Tools, browser};

use crate::{
    build::{self, Profile},
    demo, generate, graph, helpers, quick, slowest,
};

/// Which checks.
#[derive(Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct Test {
    /// Only what a change needs before it is committed: format, graph, lints, and the tests of changed crates
    #[arg(long, conflicts_with_all = ["no_cluster", "long", "keep_cluster"])]
    quick: bool,
    /// Leave out the checks that need root and a local cluster
    #[arg(long)]
    no_cluster: bool,
    /// Also switch control planes under traffic and cut off a node, which takes half an hour
    #[arg(long, conflicts_with = "no_cluster")]
    long: bool,
    /// Only the checks whose name begins with this, such as unit, chart or cluster
    #[arg(long, value_name = "NAME")]
    only: Option<String>,
    /// Leave the local cluster up afterwards
    #[arg(long)]
    keep_cluster: bool,
}

type Check = (&'static str, fn(&Path) -> Result<()>);

/// In the order in which a mistake is found soonest. No tier runs beside the cluster's, whose pods and daemons
/// leave it too little of a slow processor.
const CHECKS: [Check; 8] = [
    ("format", format),
    ("dependency graph", graph::check),
    ("generated files", generate::check),
    ("lints", lints),
    ("licences, bans and sources", deny),
    ("build programs and tests", build_all),
    ("unit, property and process tests", tests),
    ("chart, API server and browser tests", api_server_tests),
];
const QUICK_CHECKS: [Check; 4] = [
    ("format", format),
    ("dependency graph", graph::check),
    ("lints", lints),
    ("tests of what has changed", changed),
];
const CLUSTER_CHECK: Check = ("cluster tests", |at| cluster_tests(at, "cluster", 1));
const LONG_CHECK: Check = ("long cluster tests", |at| cluster_tests(at, "long", 1));
const TWO_NODE_CHECK: Check = ("two-node cluster tests", |at| {
    cluster_tests(at, "two-nodes", 2)
});

/// What the process tests run beside our services.
const PROCESS_TOOLS: [Group; 4] = [Group::Daprd, Group::DaprPlacement, Group::Etcd, Group::Cli];

// === impl Test ===

impl Test {
    fn checks(&self) -> Result<Vec<Check>> {
        let mut checks = match self {
            Self { quick: true, .. } => QUICK_CHECKS.to_vec(),
            Self {
                no_cluster: true, ..
            } => CHECKS.to_vec(),
            Self { long: true, .. } => {
                [&CHECKS[..], &[CLUSTER_CHECK, LONG_CHECK, TWO_NODE_CHECK]].concat()
            }
            _ => [&CHECKS[..], &[CLUSTER_CHECK]].concat(),
        };
        let names: Vec<_> = checks.iter().map(|(name, _)| *name).collect();
        checks.retain(|(name, _)| self.only.as_ref().is_none_or(|it| name.starts_with(it)));
        ensure!(
            !checks.is_empty(),
            "--only names none of: {}",
            names.join("; ")
        );
        Ok(checks)
    }
}

/// Runs every check, whichever fail, and ends with a table.
pub(crate) fn run(workspace: &Path, wanted: &Test) -> Result<()> {
    let checks = wanted.checks()?;
    let has_cluster = checks.iter().any(|(name, _)| name.contains("cluster"));
    let lock = has_cluster.then(Lock::command).transpose();
    let _lock =
        lock.context("no check was run (`--no-cluster` leaves out those that need the cluster)")?;
    if !wanted.quick {
        helpers::ensure(workspace)?;
    }
    let begun = SystemTime::now();
    let run = |(name, check): &Check| timed(name, || check(workspace));
    let mut results: Vec<_> = checks.iter().map(run).collect();
    if has_cluster && !wanted.keep_cluster {
        results.push(timed("end the local cluster", || {
            Cluster::new(workspace)?.down(Progress)
        }));
    }
    slowest::print(workspace, begun);
    summary(&results)
}

type Outcome = (&'static str, Duration, Result<()>);

fn timed(name: &'static str, check: impl FnOnce() -> Result<()>) -> Outcome {
    eprintln!("\n== {name}");
    let begun = Instant::now();
    let result = check();
    if let Err(error) = &result {
        eprintln!("{error:#}");
    }
    (name, begun.elapsed(), result)
}

fn summary(results: &[Outcome]) -> Result<()> {
    println!("\n{:<34} {:>7}  result", "check", "seconds");
    for (name, taken, result) in results {
        let verdict = match result {
            Ok(()) => "passed".to_owned(),
            Err(error) => format!("FAILED: {}", first_line(&format!("{error:#}"))),
        };
        println!("{name:<34} {:>7.1}  {verdict}", taken.as_secs_f32());
    }
    let failed = results
        .iter()
        .filter(|(_, _, result)| result.is_err())
        .count();
    println!("{} passed, {failed} failed", results.len() - failed);
    if failed == 0 {
        Ok(())
    } else {
        bail!("{failed} checks failed; what they said is above")
    }
}

fn first_line(text: &str) -> &str {
    text.lines().next().unwrap_or_default()
}

/// Runs a command with its output shown.
fn shown(command: &mut Command, remedy: &'static str) -> Result<()> {
    let program = command.get_program().to_string_lossy().into_owned();
    let status = command
        .status()
        .with_context(|| format!("start {program}"))?;
    if status.success() {
        Ok(())
    } else {
        bail!("{program} failed ({status}): {remedy}")
    }
}

fn cargo(workspace: &Path, words: &[&str]) -> Command {
    let mut cargo = Command::new("cargo");
    cargo.current_dir(workspace).args(words);
    cargo
}

fn format(workspace: &Path) -> Result<()> {
    shown(
        &mut cargo(workspace, &["fmt", "--all", "--check"]),
        "run `cargo fmt --all`",
    )
}

fn lints(workspace: &Path) -> Result<()> {
    let words = [
        "clippy",
        "--release",
        "--locked",
        "--workspace",
        "--all-targets",
        "--",
    ];
    let mut clippy = cargo(workspace, &words);
    shown(
        clippy.args(["--deny", "warnings"]),
        "mend what clippy says above",
    )
}

fn deny(workspace: &Path) -> Result<()> {
    let mut deny = Command::new(helpers::path(workspace, "cargo-deny"));
    deny.current_dir(workspace)
        .args(["--offline", "check", "bans", "licenses", "sources"]);
    shown(&mut deny, "see deny.toml for what is allowed and why")
}

fn changed(workspace: &Path) -> Result<()> {
    let tests = quick::tests(workspace)?;
    tests.map_or(Ok(()), |mut tests| {
        shown(&mut tests, "the failed tests are named above")
    })
}

/// Before any test runs, so that no compiler takes its processor. Go and Rust go side by side.
fn build_all(workspace: &Path) -> Result<()> {
    let others = || {
        Tools::ensure(workspace, &PROCESS_TOOLS, Progress)?;
        api_server_tools(workspace)
    };
    demo::both(others, || {
        build::services(workspace, Profile::Release, Progress)?;
        let mut nextest = helpers::nextest(workspace, "default");
        shown(nextest.arg("--no-run"), "mend what the compiler says above")
    })
}

/// The programs first, since the process tests run them: no test has the time to build any.
fn tests(workspace: &Path) -> Result<()> {
    build::services(workspace, Profile::Release, Progress)?;
    Tools::ensure(workspace, &PROCESS_TOOLS, Progress)?;
    nextest(workspace, "default")
}

fn api_server_tools(workspace: &Path) -> Result<()> {
    Tools::ensure(workspace, &[Group::Kubernetes], Progress)?;
    browser::ensure(workspace, Progress)
}

fn api_server_tests(workspace: &Path) -> Result<()> {
    api_server_tools(workspace)?;
    nextest(workspace, "api-server")
}

fn cluster_tests(workspace: &Path, profile: &str, nodes: u8) -> Result<()> {
    let (cluster, images) = demo::prepare(workspace, Profile::Release, nodes)?;
    let mut nextest = helpers::nextest(workspace, profile);
    nextest
        .env("TRILBY_TAG", images.tag)
        .env("TRILBY_DAPRD", images.daprd);
    nextest.env("KUBECONFIG", cluster.kubeconfig());
    shown(
        &mut nextest,
        "`cargo xtask test --keep-cluster` leaves the cluster up to look at",
    )
}

fn nextest(workspace: &Path, profile: &str) -> Result<()> {
    shown(
        &mut helpers::nextest(workspace, profile),
        "the failed tests are named above",
    )
}
