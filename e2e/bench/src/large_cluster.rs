//! Compares both control planes in a large cluster (docs/testing/method.md).
//!
//! ```text
//! for each Size: seed (cached etcd data)
//!   for each control plane: a copy of the seed -> API server with RBAC and an audit log
//!     chart -> pods -> Supervised processes <- simulated Sidecars
//!     phases -> Measurements, requests
//!   verdict: a table, and whether Trilby meets its goals
//! ```
//!
//! The scenario runs in its own Linux namespaces, so that the services can use the ports and paths
//! of their charts.

mod admin;
mod audit;
mod chart;
pub(crate) mod cli;
mod issuer;
mod journal;
mod kubelet;
mod layout;
mod objects;
mod phases;
mod program;
mod retry;
mod seed;
mod sidecar;
mod supervisor;
mod verdict;

use std::{
    path::{Path, PathBuf},
    process::{Command, ExitCode},
};

use anyhow::{Context, Result, ensure};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::task::LocalSet;
use trilby_test_process::{output, summary};
use trilby_test_tools::DaprRelease;
use trilby_testbed::sandboxed;

use self::layout::Size;
use self::verdict::{Measurement, Table};
use crate::service::Implementation;

/// The address of the control plane's pods. All addresses of its /8 network are local.
const HOST_ADDRESS: &str = "10.0.0.1";

/// The clusters and the control planes of the large-cluster scenario.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct LargeClusterFlags {
    /// Use a cluster of this size; can be repeated
    #[arg(long = "size", value_name = "SIZE", default_values = ["small", "full"])]
    sizes: Vec<Size>,
    /// Run only this control plane, and skip the comparisons
    #[arg(long, value_name = "CONTROL_PLANE")]
    only: Option<Implementation>,
    /// Run Trilby's binaries from this directory [default: target/release]
    #[arg(long, value_name = "DIRECTORY")]
    trilby: Option<PathBuf>,
}

/// The files that the scenario reads and writes.
struct Paths {
    workspace: PathBuf,
    /// The directory for the seeds and the logs.
    output: PathBuf,
    dapr_chart: PathBuf,
    /// The directory of Trilby's binaries, if it is not the default one.
    trilby: Option<PathBuf>,
}

impl Paths {
    fn new(workspace: &Path, trilby: Option<PathBuf>) -> Result<Self> {
        let workspace = workspace.canonicalize()?;
        Ok(Self {
            output: workspace.join("target/large-cluster"),
            dapr_chart: DaprRelease::Control.module(&workspace)?.chart(),
            trilby,
            workspace,
        })
    }
}

/// Runs the scenario and prints its tables. Fails if Trilby misses a goal or is worse than Dapr.
pub(crate) async fn run(workspace: &Path, flags: &LargeClusterFlags) -> Result<()> {
    let paths = Paths::new(workspace, flags.trilby.clone())?;
    let comparison = Box::pin(compare(&paths, flags));
    let code = sandboxed(LocalSet::new().run_until(comparison)).await?;
    ensure!(
        code == ExitCode::SUCCESS,
        "Trilby failed the large-cluster scenario; see the rows marked MISSED or WORSE"
    );
    Ok(())
}

async fn compare(paths: &Paths, flags: &LargeClusterFlags) -> Result<bool> {
    prepare_sandbox()?;
    let mut passed = true;
    for &size in &flags.sizes {
        let seed = seed::ensure(paths, size).await?;
        let measure = async |implementation| -> Result<Vec<Measurement>> {
            if flags.only.is_some_and(|only| only != implementation) {
                return Ok(Vec::new());
            }
            let name = implementation.name();
            println!("\n## {name} in the {size} cluster");
            let folder = paths.output.join(format!("{size}-{name}"));
            let measured = phases::run(paths, &folder, &seed, size, implementation).await;
            let logs = folder.display();
            measured.with_context(|| format!("failed to measure {name}; the logs are in {logs}"))
        };
        let table = Table {
            size,
            dapr: measure(Implementation::Dapr).await?,
            trilby: measure(Implementation::Trilby).await?,
        };
        println!("\n## Results in the {size} cluster\n");
        summary::table(&size.to_string(), &table);
        let problems = table.problems();
        problems.iter().for_each(summary::problem);
        let slow = table.slow_results();
        let missed = problems.len() + slow.len();
        summary::outcome(format!("Goals missed at the {size} size: {missed}."));
        for result in slow {
            summary::outcome(format!("{result}."));
        }
        passed &= problems.is_empty();
    }
    Ok(passed)
}

/// Makes the addresses of all pods and Services local, and allows a connection for each sidecar.
fn prepare_sandbox() -> Result<()> {
    let network = format!("{HOST_ADDRESS}/8");
    output(Command::new("ip").args(["address", "add", &network, "dev", "lo"]))?;
    let maximum = getrlimit(Resource::Nofile).maximum;
    let current = maximum;
    setrlimit(Resource::Nofile, Rlimit { current, maximum })
        .context("failed to raise the limit on open files")
}
