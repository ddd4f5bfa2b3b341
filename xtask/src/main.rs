//! One entry for people and CI: demo, test, images, bundle, packages, cluster, conformance, generate,
//! bench, compare.

mod bench;
mod build;
mod bundle;
mod chaos;
mod cluster;
mod conformance;
mod demo;
mod fuzz;
mod generate;
mod graph;
mod helpers;
mod images;
mod packages;
mod quick;
mod release;
mod slowest;
mod soak;
mod test;

use std::{path::Path, process::ExitCode};

use anyhow::Result;
use clap::{Parser, Subcommand};

/// One entry for people and CI
#[derive(Debug, Parser)]
#[command(bin_name = "cargo xtask")]
struct Xtask {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Show the whole product at work on a local cluster, or on one of yours
    Demo(demo::Demo),
    /// Run every check: format, lints, graph, unit to cluster tests
    Test(test::Test),
    /// Build the images, without a container engine, for a registry or for a cluster of yours
    Images(images::Images),
    /// Write what `dapr init --slim --from-dir` takes, with `trilby`, for machines without a cluster
    Bundle(bundle::Bundle),
    /// Write Debian packages of `trilby server`, with its store for several machines, and of daprd
    Packages(packages::Packages),
    /// The local Kubernetes: up, down, status, kubeconfig
    Cluster(cluster::Command),
    /// Run Dapr's own integration suite against our binaries
    Conformance(conformance::Conformance),
    /// Measure our services next to Dapr's own: start, memory, CPU, load
    Bench(bench::Bench),
    /// Compare what our injector and Dapr's own make of the same pods
    Compare,
    /// Change and call everything for hours, and see whether anything grows, spins or fails
    Soak(soak::Soak),
    /// Inject faults into real replicas, or run a hostile tenant, and check the recorded history
    Chaos(chaos::Chaos),
    /// Fuzz the code that reads untrusted input, guided by coverage
    Fuzz(fuzz::Fuzz),
    /// Write all generated files anew
    Generate,
    /// Check the rules of the dependency graph
    Graph,
    /// Set the version of the next release everywhere
    Release(release::Release),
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
    match Xtask::parse().command {
        Command::Demo(demo) => demo::run(&workspace, &demo),
        Command::Test(wanted) => test::run(&workspace, &wanted),
        Command::Images(wanted) => images::run(&workspace, &wanted),
        Command::Bundle(wanted) => bundle::run(&workspace, &wanted),
        Command::Packages(wanted) => packages::run(&workspace, &wanted),
        Command::Cluster(command) => cluster::run(&workspace, &command),
        Command::Conformance(wanted) => conformance::run(&workspace, &wanted),
        Command::Bench(wanted) => bench::run(&workspace, &wanted),
        Command::Compare => bench::compare(&workspace),
        Command::Soak(wanted) => soak::run(&workspace, &wanted),
        Command::Chaos(chaos) => chaos::run(&workspace, &chaos),
        Command::Fuzz(args) => fuzz::run(&workspace, &args),
        Command::Generate => generate::run(&workspace),
        Command::Graph => graph::check(&workspace),
        Command::Release(wanted) => release::run(&workspace, &wanted),
    }
}
