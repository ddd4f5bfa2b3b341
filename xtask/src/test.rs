//! `cargo xtask test`: runs all checks, from formatting to tests with real pods.

pub(crate) mod checks;
mod report;

use std::{path::Path, time::SystemTime};

use anyhow::{Context, Result, ensure};
use clap::Args;
use trilby_cluster::{Cluster, Lock};
use trilby_test_tools::Progress;

use crate::{build::Profile, helpers::concurrently, nextest};
use checks::Check;
use report::{Outcome, summary, timed};

/// Arguments of `cargo xtask test`.
#[derive(Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct Test {
    /// Run only the pre-commit checks: formatting, dependency graph, lints, and tests of changed
    /// crates
    #[arg(long, conflicts_with_all = ["no_cluster", "long", "keep_cluster", "release"])]
    quick: bool,
    /// Skip the checks that need root and a local cluster
    #[arg(long)]
    no_cluster: bool,
    /// Also run the long tests (over an hour). These tests switch control planes during traffic
    /// and disconnect a node
    #[arg(long, conflicts_with = "no_cluster")]
    long: bool,
    /// Run only the checks whose name starts with NAME, such as unit, chart or cluster. Accepts a
    /// comma-separated list
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    only: Vec<String>,
    /// Keep the local cluster running after the tests
    #[arg(long)]
    keep_cluster: bool,
    /// Make the tests start the binaries and images of the release profile
    #[arg(long)]
    release: bool,
}

/// Two sequences of checks that run side by side. The next stage starts when both are done.
#[derive(Clone, Copy)]
struct Stage {
    foreground: &'static [Check],
    /// These checks have the lowest CPU priority, so they run while the tests wait.
    background: &'static [Check],
}

const QUICK: Stage = Stage {
    foreground: &[checks::CHANGED_CRATES],
    background: &[checks::FORMAT, checks::GRAPH, checks::LINTS],
};
const BUILD: Stage = Stage {
    foreground: &[checks::BUILD],
    background: &[
        checks::FORMAT,
        checks::GRAPH,
        checks::DOCS,
        checks::WORKFLOWS,
        checks::LICENSES,
    ],
};
const WITHOUT_CLUSTER: Stage = Stage {
    foreground: &[checks::UNIT, checks::API_SERVER],
    background: &[checks::LINTS],
};
/// No other tests run next to the cluster tests, whose pods would leave them too little CPU. The
/// process tests, the parity scenarios and the first cluster tests leave time for the background.
const WITH_CLUSTER: Stage = Stage {
    foreground: &[
        checks::UNIT,
        checks::API_SERVER,
        checks::PARITY,
        checks::CLUSTER,
    ],
    background: &[checks::LINTS, checks::BUILD_DAPR_SUITES],
};
const DAPR_SUITES: Stage = Stage {
    foreground: &[checks::DAPR_SUITES],
    background: &[],
};
const LONG: Stage = Stage {
    foreground: &[checks::MIGRATION, checks::LONG, checks::TWO_NODES],
    background: &[],
};

/// The lowest CPU priority of a Linux thread. Child processes inherit it.
const LOWEST_PRIORITY: i32 = 19;

// === impl Test ===

impl Test {
    fn stages(&self) -> &'static [Stage] {
        match self {
            Self { quick: true, .. } => &[QUICK],
            Self {
                no_cluster: true, ..
            } => &[BUILD, WITHOUT_CLUSTER],
            Self { long: true, .. } => &[BUILD, WITH_CLUSTER, DAPR_SUITES, LONG],
            _ => &[BUILD, WITH_CLUSTER, DAPR_SUITES],
        }
    }

    fn profile(&self) -> Profile {
        if self.release {
            Profile::Release
        } else {
            Profile::Dev
        }
    }

    fn selects(&self, name: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|prefix| name.starts_with(prefix))
    }

    /// Returns the names of the selected checks. Fails if a value of `--only` matches no check.
    fn selected(&self) -> Result<Vec<&'static str>> {
        let stages = self.stages().iter();
        let checks = stages.flat_map(|stage| stage.background.iter().chain(stage.foreground));
        let mut names: Vec<_> = checks.map(|check| check.name).collect();
        for prefix in &self.only {
            ensure!(
                names.iter().any(|name| name.starts_with(prefix)),
                "--only {prefix} matches no check; available checks: {}",
                names.join("; ")
            );
        }
        names.retain(|name| self.selects(name));
        Ok(names)
    }

    /// Returns true if a selected check starts the local cluster.
    pub(crate) fn needs_cluster(&self) -> bool {
        let selected = self.selected().unwrap_or_default();
        selected.iter().any(|name| name.contains("cluster"))
    }

    fn run_stage(&self, workspace: &Path, stage: Stage) -> Result<Vec<Outcome>> {
        let run_all = |checks: &[Check]| -> Vec<Outcome> {
            let selected = checks.iter().filter(|check| self.selects(check.name));
            selected
                .map(|check| timed(check.name, || (check.run)(workspace, self.profile())))
                .collect()
        };
        let mut outcomes = Vec::new();
        let foreground = concurrently(
            || Ok(run_all(stage.foreground)),
            || {
                rustix::process::setpriority_process(None, LOWEST_PRIORITY)?;
                outcomes = run_all(stage.background);
                Ok(())
            },
        )?;
        outcomes.extend(foreground);
        Ok(outcomes)
    }
}

/// Runs all selected checks, even if some fail, and prints a summary table.
pub(crate) fn run(workspace: &Path, args: &Test) -> Result<()> {
    args.selected()?;
    let has_cluster = args.needs_cluster();
    let lock = has_cluster.then(Lock::command).transpose();
    let _lock = lock
        .context("no checks were run (use `--no-cluster` to skip those that need the cluster)")?;
    let start = SystemTime::now();
    let mut outcomes = Vec::new();
    for &stage in args.stages() {
        outcomes.extend(args.run_stage(workspace, stage)?);
    }
    if has_cluster && !args.keep_cluster {
        outcomes.push(timed("stop the local cluster", || {
            Cluster::new(workspace)?.down(Progress)
        }));
    }
    nextest::print_slowest(workspace, start);
    summary(&outcomes, start.elapsed()?)
}
