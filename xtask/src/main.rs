//! Development tasks for contributors and CI. Run `cargo xtask --help` for the list of commands.

mod bench;
mod build;
mod bundle;
mod chaos;
mod checks;
mod cluster;
mod conformance;
mod demo;
mod docs;
mod ecosystem;
mod environments;
mod fuzz;
mod generate;
mod graph;
mod helpers;
mod images;
mod lint;
mod local;
mod nextest;
mod packages;
mod parity;
mod prerequisites;
mod qualify;
mod quick;
mod rehearsal;
mod release;
mod soak;
mod test;
mod upgrade;

use std::{path::Path, process::ExitCode};

use anyhow::Result;
use clap::{Parser, Subcommand};

use prerequisites::{BUILD, GIT, Prerequisite};

/// Build, test, benchmark and package Trilby
#[derive(Debug, Parser)]
#[command(bin_name = "cargo xtask")]
struct Xtask {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Install Trilby and sample apps on a local cluster or your own cluster, and demonstrate
    /// Trilby's features
    Demo(demo::Demo),
    /// Run Trilby's tests, from unit tests to cluster tests
    Test(test::Test),
    /// Check the formatting, Clippy's lints, the dependencies, the workflows, the scripts and the documentation
    Lint(checks::Selection),
    /// Build container images, without a container engine, and optionally push them
    Images(images::Images),
    /// Build an offline bundle with `trilby` for `dapr init --slim --from-dir` (self-hosted mode)
    Bundle(bundle::Bundle),
    /// Build Debian packages for `trilby server` and its multi-host store
    Packages(packages::Packages),
    /// Start, stop or inspect the local Kubernetes cluster
    Cluster(cluster::Command),
    /// Run Dapr's integration suite or its end-to-end suites against Trilby
    Conformance(conformance::Conformance),
    /// Run the same scenarios on Dapr's and Trilby's control plane, and fail where Trilby is worse
    Parity(parity::Parity),
    /// Test Trilby with Knative, KEDA, cert-manager, Consul, Helm 3, Prometheus and oauth2-proxy
    Ecosystem(ecosystem::Ecosystem),
    /// Test Trilby on several nodes, with enforced network policies, and on other versions of Kubernetes
    Environments(environments::Environments),
    /// Upgrade a running cluster from the previous release, under traffic
    Upgrade(upgrade::Upgrade),
    /// Benchmark Trilby against Dapr: startup time, memory, CPU and behavior under load
    Bench(bench::Bench),
    /// Compare how Trilby's and Dapr's injectors patch the same pods
    Compare,
    /// Run the shop for hours while the cluster changes, and fail on lost work or leaks
    Soak(soak::Soak),
    /// Test real replicas with faults or a hostile tenant
    Chaos(chaos::Chaos),
    /// Run coverage-guided fuzzing on the code that reads untrusted input
    Fuzz(fuzz::Fuzz),
    /// Build the documentation site into target/docs
    Docs(docs::Docs),
    /// Regenerate the CRDs, the protobuf code, the reference pages and the rendered chart
    Generate,
    /// Set the version of the next release in the workspace, chart and docs
    Release(release::Release),
    /// Publish a release to a registry on this host, interrupt and repeat it, and install the result
    Rehearse,
    /// Run the blocking or the informing suites on the release build, and write the results into the docs
    Qualify(qualify::Qualify),
}

// === impl Command ===

impl Command {
    fn prerequisites(&self) -> Vec<Prerequisite> {
        let on_cluster = || [&BUILD[..], &[Prerequisite::Cluster]].concat();
        match self {
            Self::Demo(args) if args.needs_cluster() => on_cluster(),
            Self::Test(args) if args.needs_cluster() => {
                [&BUILD[..], &[Prerequisite::OptionalCluster]].concat()
            }
            Self::Conformance(args) if args.needs_cluster() => on_cluster(),
            Self::Bench(args) if args.needs_cluster() => on_cluster(),
            Self::Parity(args) if args.needs_cluster() => on_cluster(),
            Self::Cluster(command) if command.is_start() => on_cluster(),
            Self::Soak(_) | Self::Rehearse | Self::Upgrade(_) => on_cluster(),
            Self::Qualify(_) | Self::Environments(_) => {
                [&on_cluster()[..], &[Prerequisite::Micromamba]].concat()
            }
            Self::Ecosystem(args) => args.prerequisites(),
            Self::Demo(_) | Self::Cluster(_) | Self::Docs(_) => Vec::new(),
            Self::Release(_) => vec![GIT],
            _ => BUILD.to_vec(),
        }
    }
}

fn main() -> ExitCode {
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("Error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run() -> Result<()> {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("..")
        .canonicalize()?;
    let command = Xtask::parse().command;
    prerequisites::check(&workspace, &command.prerequisites())?;
    match command {
        Command::Demo(demo) => demo::run(&workspace, &demo),
        Command::Test(args) => test::run(&workspace, &args),
        Command::Lint(selection) => lint::run(&workspace, &selection),
        Command::Images(args) => images::run(&workspace, &args),
        Command::Bundle(args) => bundle::run(&workspace, &args),
        Command::Packages(args) => packages::run(&workspace, &args),
        Command::Cluster(command) => cluster::run(&workspace, &command),
        Command::Conformance(args) => conformance::run(&workspace, &args),
        Command::Parity(args) => parity::run(&workspace, &args),
        Command::Ecosystem(args) => ecosystem::run(&workspace, &args),
        Command::Environments(args) => environments::run(&workspace, &args),
        Command::Upgrade(args) => upgrade::run(&workspace, &args),
        Command::Bench(args) => bench::run(&workspace, &args),
        Command::Compare => bench::compare(&workspace),
        Command::Soak(args) => soak::run(&workspace, &args),
        Command::Chaos(chaos) => chaos::run(&workspace, &chaos),
        Command::Fuzz(args) => fuzz::run(&workspace, &args),
        Command::Docs(args) => docs::run(&workspace, &args),
        Command::Generate => generate::run(&workspace),
        Command::Release(args) => release::run(&workspace, &args),
        Command::Rehearse => rehearsal::run(&workspace),
        Command::Qualify(args) => qualify::run(&workspace, &args),
    }
}
