//! `cargo xtask parity`: runs the same scenarios on Dapr's and Trilby's control plane
//! (docs/testing/method.md).

use std::{path::Path, process::Command};

use anyhow::Result;
use clap::Args;
use trilby_cluster::Spec;
use trilby_test_postgres as postgres;
use trilby_test_tools::{Group, Progress, Tools, debian, python};

use crate::{
    build::{self, Profile},
    cluster::while_running,
    helpers::run_command,
    local,
};

const REMEDY: &str = "see the rows marked WORSE";
/// The program that sets up the sandbox's network, and its Debian package.
pub(crate) const IPROUTE: (&str, &str) = ("/usr/sbin/ip", "iproute2");

/// Arguments of `cargo xtask parity`.
#[derive(Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "each one is a flag")]
pub(crate) struct Parity {
    /// Run only these scenarios [default: all scenarios that need no Kubernetes]
    scenarios: Vec<String>,
    /// Run the scenarios about pods on the local cluster instead
    #[arg(long, conflicts_with = "scenarios")]
    pods: bool,
    /// Store Trilby's jobs in PostgreSQL
    #[arg(long, conflicts_with = "pods")]
    postgres: bool,
    /// Run the scenario in a large cluster instead
    #[arg(long, conflicts_with_all = ["scenarios", "pods", "postgres"])]
    large_cluster: bool,
    /// Run two scenarios with debug builds, and compare no durations
    #[arg(long, conflicts_with_all = ["scenarios", "pods", "postgres", "large_cluster"])]
    quick: bool,
    /// Pass these flags to the scenario in a large cluster, such as `-- --size small --only trilby`
    #[arg(last = true, value_name = "FLAGS", requires = "large_cluster")]
    large_cluster_flags: Vec<String>,
}

// === impl Parity ===

impl Parity {
    /// Returns true if the selected scenarios are those about pods.
    pub(crate) fn needs_cluster(&self) -> bool {
        self.pods
    }
}

/// Runs the selected scenarios.
pub(crate) fn run(workspace: &Path, args: &Parity) -> Result<()> {
    if args.quick {
        return quick(workspace);
    }
    if args.pods {
        return pods(workspace);
    }
    if args.large_cluster {
        return large_cluster(workspace, &args.large_cluster_flags);
    }
    let mut parity = command(workspace, Profile::Release, &[Group::Originals])?;
    if args.postgres {
        // The suite has no access to the network.
        postgres::ensure(workspace)?;
        parity.args(["--postgres", "--output=target/parity/postgres"]);
    }
    run_command(parity.args(&args.scenarios), REMEDY)
}

fn pods(workspace: &Path) -> Result<()> {
    Tools::ensure(workspace, &[Group::Originals], Progress)?;
    while_running(workspace, false, || {
        let mut tests = local::nextest(workspace, "parity", Profile::Release, Spec::default())?;
        run_command(&mut tests, REMEDY)
    })
}

/// Runs the scenario in a large cluster. It is part of the `bench` binary, whose clients and
/// process handling it shares.
fn large_cluster(workspace: &Path, flags: &[String]) -> Result<()> {
    debian::ensure(&[IPROUTE], Progress)?;
    let tools = [Group::Kubernetes, Group::Originals, Group::Etcd];
    Tools::ensure(workspace, &tools, Progress)?;
    let programs = [
        "bench",
        "injector",
        "operator",
        "placement",
        "scheduler",
        "sentry",
        "shared-instances",
    ];
    build::programs(
        workspace,
        Profile::Release,
        "the large-cluster scenario",
        &programs,
        Progress,
    )?;
    let mut bench = Command::new(Profile::Release.folder(workspace).join("bench"));
    bench
        .current_dir(workspace)
        .arg("large-cluster")
        .args(flags);
    run_command(&mut bench, "see the rows marked MISSED or WORSE")
}

/// Runs the short selection of scenarios with the binaries of the other tests.
fn quick(workspace: &Path) -> Result<()> {
    let mut parity = command(workspace, Profile::Dev, &[Group::DaprServices])?;
    parity.args(["--quick", "--dapr=.cache/bin/unoptimized"]);
    run_command(&mut parity, REMEDY)
}

/// Installs what the suite needs, including Dapr's control plane in `dapr`. Returns the command that
/// runs the suite.
pub(crate) fn command(workspace: &Path, profile: Profile, dapr: &[Group]) -> Result<Command> {
    let packages = [IPROUTE, ("/usr/bin/redis-server", "redis-server")];
    debian::ensure(&packages, Progress)?;
    python::ensure(workspace, "parity", "e2e/parity/app/requirements.txt")?;
    let groups = [&[Group::Daprd, Group::Etcd], dapr].concat();
    Tools::ensure(workspace, &groups, Progress)?;
    let programs = ["parity", "placement", "scheduler", "sentry"];
    build::programs(workspace, profile, "the parity suite", &programs, Progress)?;
    let folder = profile.folder(workspace);
    let mut parity = Command::new(folder.join("parity"));
    parity.current_dir(workspace).arg("--trilby").arg(folder);
    Ok(parity)
}
