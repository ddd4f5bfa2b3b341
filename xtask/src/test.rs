//! `cargo xtask test`: runs Trilby's own tests, from unit tests to tests with real pods.

mod tiers;

use std::{path::Path, time::SystemTime};

use anyhow::{Context, Result};
use clap::Args;
use trilby_cluster::{Cluster, Lock, Spec};
use trilby_test_tools::Progress;

use crate::{
    build::Profile,
    checks::{self, Check, Selection},
    nextest,
};
pub(crate) use tiers::Scope;

/// Arguments of `cargo xtask test`.
#[derive(Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct Test {
    /// Run only the unit and process tests of the changed crates
    #[arg(long, conflicts_with_all = ["no_cluster", "long", "keep_cluster", "release"])]
    quick: bool,
    /// Skip the tests that need root and a local cluster
    #[arg(long)]
    no_cluster: bool,
    /// Also run the slow tests of alpha features, the tests with Dapr's CLI, control plane and chart, and
    /// the cluster tests that replace running pods under load
    #[arg(long)]
    extended: bool,
    /// Also run the extended tests, and the long tests (over an hour). These tests switch control
    /// planes during traffic and disconnect a node
    #[arg(long, conflicts_with = "no_cluster")]
    long: bool,
    #[command(flatten)]
    selection: Selection,
    /// Keep the local cluster running after the tests
    #[arg(long)]
    keep_cluster: bool,
    /// Make the tests start the binaries and images of the release profile
    #[arg(long)]
    release: bool,
}

const CHANGED_CRATES: Check<Scope> = Check {
    name: "tests of changed crates",
    run: |workspace, scope| scope.changed_crates(workspace),
};
const BUILD: Check<Scope> = Check {
    name: "build programs and tests",
    run: |workspace, scope| scope.build(workspace),
};
const UNIT: Check<Scope> = Check {
    name: "unit, property and process tests",
    run: |workspace, scope| scope.unit_tests(workspace),
};
const CHART: Check<Scope> = Check {
    name: "chart and API server tests",
    run: |workspace, scope| scope.api_server_tests(workspace),
};
const CLUSTER: Check<Scope> = Check {
    name: "cluster tests",
    run: |workspace, scope| scope.cluster_tests(workspace, "cluster", Spec::default()),
};
const CHART_AND_CLUSTER: Check<Scope> = Check {
    name: "chart and cluster tests",
    run: |workspace, scope| scope.api_server_and_cluster_tests(workspace),
};
const LONG: [Check<Scope>; 3] = [
    Check {
        name: "migration tests on the cluster",
        run: |workspace, scope| scope.cluster_tests(workspace, "migration", Spec::default()),
    },
    Check {
        name: "long cluster tests",
        run: |workspace, scope| scope.cluster_tests(workspace, "long", Spec::default()),
    },
    Check {
        name: "two-node cluster tests",
        run: |workspace, scope| scope.cluster_tests(workspace, "two-nodes", Spec::with_nodes(2)),
    },
];

// === impl Test ===

impl Test {
    fn checks(&self) -> Result<Vec<Check<Scope>>> {
        if self.quick {
            return self.selection.apply(vec![CHANGED_CRATES]);
        }
        let mut checks = vec![BUILD, UNIT, CHART];
        if !self.no_cluster {
            checks.push(CLUSTER);
        }
        if self.long {
            checks.extend(LONG);
        }
        let mut checks = self.selection.apply(checks)?;
        let is_combined = |check: &Check<Scope>| [CHART.name, CLUSTER.name].contains(&check.name);
        let has_both = checks.iter().filter(|check| is_combined(check)).count() == 2;
        // In an extended run, the `dev` tests use the time during which the cluster tests wait.
        if has_both && !self.scope().is_extended {
            checks.retain(|check| !is_combined(check));
            checks.push(CHART_AND_CLUSTER);
        }
        Ok(checks)
    }

    fn scope(&self) -> Scope {
        Scope {
            profile: if self.release {
                Profile::Release
            } else {
                Profile::Dev
            },
            is_extended: self.extended || self.long || self.quick,
        }
    }

    /// Returns true if a selected check starts the local cluster.
    pub(crate) fn needs_cluster(&self) -> bool {
        let checks = self.checks().unwrap_or_default();
        checks.iter().any(|check| check.name.contains("cluster"))
    }
}

/// Runs all selected checks, even if some fail, and prints a summary table.
pub(crate) fn run(workspace: &Path, args: &Test) -> Result<()> {
    let selected = args.checks()?;
    let has_cluster = args.needs_cluster();
    let lock = has_cluster.then(Lock::command).transpose();
    let _lock = lock
        .context("no checks were run (use `--no-cluster` to skip those that need the cluster)")?;
    let start = SystemTime::now();
    let mut outcomes = checks::run_all(workspace, &args.scope(), &selected);
    if has_cluster && !args.keep_cluster {
        outcomes.push(checks::timed("stop the local cluster", || {
            Cluster::new(workspace)?.down(Progress)
        }));
    }
    nextest::print_slowest(workspace, start);
    checks::summary(&outcomes)
}
