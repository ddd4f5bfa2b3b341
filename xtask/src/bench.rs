//! `cargo xtask bench` and `cargo xtask compare`: compare Trilby's services with Dapr's.

use std::{path::Path, process::Command};

use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand};
use trilby_test_tools::{Group, Progress, Tools, debian};

use crate::{
    build::{self, Profile},
    helpers::run_command,
    local,
    parity::IPROUTE,
};

/// Arguments of `cargo xtask bench`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct Bench {
    #[command(subcommand)]
    mode: Option<Mode>,
    /// Benchmark only this service (repeatable)
    #[arg(long = "service")]
    services: Vec<String>,
    /// Benchmark only end-to-end workloads through daprd, plus any service selected with --service
    #[arg(long)]
    workloads: bool,
    /// Skip the slowest load tests and shorten the others
    #[arg(long)]
    quick: bool,
    /// Compare the results with the goals in e2e/bench/limits.yaml
    #[arg(long, conflicts_with_all = ["services", "workloads"])]
    goals: bool,
}

/// Measurements that run instead of the default benchmarks.
#[derive(Debug, Subcommand)]
enum Mode {
    /// Compare the memory, start time and latency of the deployment models. Requires root
    Models {
        /// Only compare the proxy's CPU time per request with that of haproxy, without the cluster
        #[arg(long)]
        hop: bool,
        /// Only measure that hop, and a state call on a shared instance next to a sidecar
        #[arg(long, conflicts_with = "hop")]
        calls: bool,
    },
    /// Run the workloads with 1 ms between the scheduler's replicas and 2 ms for each fsync. Requires root
    Delays,
    /// Time installations, changes of the deployment model and cold starts. Requires root
    Operations,
    /// Time `trilby check`, the console and other commands in large clusters. Requires root
    #[command(disable_help_flag = true)]
    Cli {
        /// Options to pass to the benchmark, such as --help
        #[arg(allow_hyphen_values = true)]
        options: Vec<String>,
    },
    /// Restore a PostgreSQL database to ten points in time, and fail if a workflow stalls
    Recovery,
    /// Measure restarts, backups and a recovery of a scheduler with many jobs. Requires root
    #[command(disable_help_flag = true)]
    Scale {
        /// Options to pass to the benchmark, such as --help
        #[arg(allow_hyphen_values = true)]
        options: Vec<String>,
    },
}

impl Bench {
    /// Returns true if the benchmark starts the local cluster.
    pub(crate) const fn needs_cluster(&self) -> bool {
        matches!(
            self.mode,
            Some(Mode::Models { hop: false, .. } | Mode::Operations)
        )
    }
}

/// Builds the binaries and runs the benchmark.
pub(crate) fn run(workspace: &Path, bench: &Bench) -> Result<()> {
    let on_cluster = |mode| local::run_on_new_cluster(workspace, "bench", mode, false);
    let arguments = match &bench.mode {
        Some(Mode::Models { hop: true, .. }) => return hop(workspace),
        Some(Mode::Models { calls: true, .. }) => {
            hop(workspace)?;
            return on_cluster("state-call");
        }
        Some(Mode::Models { .. }) => return on_cluster("models"),
        Some(Mode::Delays) => {
            debian::ensure(&[IPROUTE, ("/usr/bin/strace", "strace")], Progress)?;
            vec!["delays".into()]
        }
        Some(Mode::Operations) => return on_cluster("operations"),
        Some(Mode::Cli { options }) => return cli(workspace, options),
        Some(Mode::Recovery) => return recovery(workspace),
        Some(Mode::Scale { options }) => return scale(workspace, options),
        None => {
            let services = bench
                .services
                .iter()
                .map(|service| format!("--service={service}"));
            services
                .chain(bench.workloads.then(|| "--workloads".into()))
                .chain(bench.quick.then(|| "--quick".into()))
                .chain(bench.goals.then(|| "--goals".into()))
                .collect()
        }
    };
    start(workspace, &arguments)
}

/// Compares how Trilby's and Dapr's injectors patch the same pods.
pub(crate) fn compare(workspace: &Path) -> Result<()> {
    start(workspace, &["compare".into()])
}

/// Builds Trilby and Dapr, then runs the `bench` binary. `bench` is a separate binary, because it
/// has dependencies that no other xtask command needs.
fn start(workspace: &Path, arguments: &[String]) -> Result<()> {
    Tools::ensure(
        workspace,
        &[
            Group::Kubernetes,
            Group::Originals,
            Group::Daprd,
            Group::Etcd,
        ],
        Progress,
    )?;
    build::services(workspace, Profile::Release, Progress)?;
    build_and_run(workspace, Profile::Release, &["bench"], arguments)
}

/// Measures one hop through the proxy. `bench` only starts other programs, so it needs no optimization.
fn hop(workspace: &Path) -> Result<()> {
    let packages = [
        ("/usr/sbin/haproxy", "haproxy"),
        ("/usr/bin/h2load", "nghttp2-client"),
        ("/usr/sbin/nghttpd", "nghttp2-server"),
    ];
    debian::ensure(&packages, Progress)?;
    build::programs(workspace, Profile::Release, "proxy", &["proxy"], Progress)?;
    build::programs(workspace, Profile::Dev, "bench", &["bench"], Progress)?;
    let mut bench = Command::new(Profile::Dev.folder(workspace).join("bench"));
    bench.arg("--workspace").arg(workspace).arg("hop");
    run_command(&mut bench, "see the output above")
}

/// Times the commands that read a cluster. `bench` only waits for them, so it needs no optimization.
fn cli(workspace: &Path, options: &[String]) -> Result<()> {
    debian::ensure(&[IPROUTE], Progress)?;
    Tools::ensure(workspace, &[Group::Kubernetes], Progress)?;
    build::programs(workspace, Profile::Release, "trilby", &["trilby"], Progress)?;
    let arguments = [&["cli".into()], options].concat();
    build_and_run(workspace, Profile::Dev, &["bench"], &arguments)
}

/// Restores running workflows. This needs neither Kubernetes nor Dapr's control plane.
fn recovery(workspace: &Path) -> Result<()> {
    Tools::ensure(workspace, &[Group::Daprd], Progress)?;
    build::services(workspace, Profile::Release, Progress)?;
    build_and_run(workspace, Profile::Dev, &["bench"], &["recovery".into()])
}

/// Runs the scale benchmark (docs/testing/method.md), which needs no Kubernetes.
fn scale(workspace: &Path, options: &[String]) -> Result<()> {
    let arguments = [&["scale".into()], options].concat();
    let has = |flag: &str| options.iter().any(|option| option == flag);
    if has("--help") || has("-h") {
        return build_and_run(workspace, Profile::Dev, &["bench"], &arguments);
    }
    Tools::ensure(
        workspace,
        &[Group::Daprd, Group::Etcd, Group::Originals],
        Progress,
    )?;
    debian::ensure(&[IPROUTE], Progress)?;
    if has("--postgres") {
        // The benchmark has no access to the network.
        trilby_test_postgres::ensure(workspace)?;
    }
    let programs = ["bench", "placement", "scheduler", "sentry", "trilby"];
    build_and_run(workspace, Profile::Release, &programs, &arguments)
}

fn build_and_run(
    workspace: &Path,
    profile: Profile,
    programs: &[&str],
    arguments: &[String],
) -> Result<()> {
    build::programs(workspace, profile, "the benchmark", programs, Progress)?;
    let mut bench = Command::new(profile.folder(workspace).join("bench"));
    bench.current_dir(workspace).args(arguments);
    let status = bench.status().context("failed to start the benchmark")?;
    ensure!(
        status.success(),
        "the benchmark failed ({status}); see the output above"
    );
    Ok(())
}
