//! The tiers of `cargo xtask test`. Each one is a profile in `.config/nextest.toml`.

use std::{path::Path, process::Command};

use anyhow::Result;
use trilby_cluster::Spec;
use trilby_packaging::debian::Requirement;
use trilby_test_postgres as postgres;
use trilby_test_tools::{Group, Progress, Tools, browser, debian, prometheus};

use crate::{
    build::{self, Profile},
    helpers::{concurrently, run_command},
    local, nextest, quick,
};

/// Which tests of a tier run, and which binaries they start.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scope {
    pub(crate) profile: Profile,
    /// Whether the [`EXTENDED`] tests run.
    pub(crate) is_extended: bool,
}

/// A nextest filterset for the slow tests of alpha features, the tests that need Dapr's CLI, control
/// plane or chart, and the cluster tests that repeat the demo or replace running pods under load.
const EXTENDED: &str = "binary(browser) \
    | (package(trilby) & test(/^scheduler::/)) \
    | (package(trilby-placement) & test(/^replicas::.*dapr_and_/)) \
    | (package(trilby-rollouts-core) & test(/::large_cluster::/)) \
    | (package(trilby-scheduler) & test(/^(cli|postgres|recovery|scaling)::/)) \
    | (package(trilby-e2e) & test(/^(dev|chart::(key_policies|original|upgrades))::/)) \
    | (package(trilby-e2e) & test(/^cluster::(cli|keys|mesh|revisions|rollouts)::/)) \
    | (package(trilby-e2e) & test(/^cluster::(shared::functions|unreachable)::/)) \
    | (package(trilby-e2e) & test(/^cluster::(all_demo_steps|sidecars_survive)/)) \
    | (package(trilby-e2e) & test(/^cluster::(placement|rolling_restart|rotation|scheduler)::/)) \
    | (package(trilby-e2e) & test(/^cluster::shared::(actors|delivery|exclusive|replicas)::/)) \
    | (package(trilby-e2e) & test(/^cluster::shared::(rollout|tokens|workflows)::/))";

const KILL: Requirement = ("/bin/kill", "procps");

/// The programs with which the tests of self-hosted mode build and inspect the Debian packages.
const PACKAGE_TOOLS: [Requirement; 2] = [
    ("/usr/bin/dh", "debhelper"),
    ("/usr/bin/systemd-analyze", "systemd"),
];

// === impl Scope ===

impl Scope {
    /// All tests, with the binaries that are shipped.
    pub(crate) const RELEASE: Self = Self {
        profile: Profile::Release,
        is_extended: true,
    };

    /// Builds everything before any test runs, so that no test waits for a compiler. The Go and Rust
    /// builds run concurrently.
    pub(super) fn build(self, workspace: &Path) -> Result<()> {
        let others = || {
            self.install_process_tools(workspace)?;
            self.install_api_server_tools(workspace)
        };
        concurrently(others, || {
            build::services(workspace, self.profile, Progress)?;
            let mut nextest = nextest::command(workspace, "default", self.profile)?;
            run_command(nextest.arg("--no-run"), "fix the compiler errors above")
        })
    }

    pub(super) fn changed_crates(self, workspace: &Path) -> Result<()> {
        let Some(mut tests) = quick::tests(workspace)? else {
            return Ok(());
        };
        if tests.start_programs {
            self.prepare_process_tests(workspace)?;
        }
        run_command(&mut tests.command, "see the failed tests above")
    }

    pub(super) fn unit_tests(self, workspace: &Path) -> Result<()> {
        self.prepare_process_tests(workspace)?;
        self.run(
            workspace,
            nextest::command(workspace, "default", self.profile)?,
        )
    }

    pub(super) fn api_server_tests(self, workspace: &Path) -> Result<()> {
        self.install_api_server_tools(workspace)?;
        build::services(workspace, self.profile, Progress)?;
        let mut tests = nextest::command(workspace, "api-server", self.profile)?;
        // A progress bar would overwrite that of the cluster tests.
        tests.arg("--show-progress=counter");
        self.run(workspace, tests)
    }

    /// Runs the tests of `tier` on a cluster with this `spec`.
    pub(super) fn cluster_tests(self, workspace: &Path, tier: &str, spec: Spec) -> Result<()> {
        if self.is_extended {
            debian::ensure(&PACKAGE_TOOLS, Progress)?;
        }
        self.install_process_tools(workspace)?;
        self.run(
            workspace,
            local::nextest(workspace, tier, self.profile, spec)?,
        )
    }

    /// Runs the API server tests while the first cluster tests, which run one at a time, mostly wait.
    pub(super) fn api_server_and_cluster_tests(self, workspace: &Path) -> Result<()> {
        // Two processes must not install packages at the same time.
        self.install_process_tools(workspace)?;
        self.install_api_server_tools(workspace)?;
        concurrently(
            || self.cluster_tests(workspace, "cluster", Spec::default()),
            || self.api_server_tests(workspace),
        )
    }

    /// Builds and installs the programs that the process tests start. Building them inside a test
    /// would make that test time out.
    pub(crate) fn prepare_process_tests(self, workspace: &Path) -> Result<()> {
        build::services(workspace, self.profile, Progress)?;
        self.install_process_tools(workspace)
    }

    fn install_process_tools(self, workspace: &Path) -> Result<()> {
        debian::ensure(&[KILL], Progress)?;
        let mut groups = vec![Group::Daprd, Group::Etcd];
        if self.is_extended {
            groups.extend([Group::DaprServices, Group::Cli]);
        }
        Tools::ensure(workspace, &groups, Progress)?;
        postgres::ensure(workspace).map(drop)
    }

    fn install_api_server_tools(self, workspace: &Path) -> Result<()> {
        Tools::ensure(workspace, &[Group::Kubernetes], Progress)?;
        if self.is_extended {
            browser::ensure(workspace, Progress)?;
        }
        prometheus::ensure(Progress)
    }

    fn run(self, workspace: &Path, mut tests: Command) -> Result<()> {
        if !self.is_extended {
            tests.arg(format!("--filterset=not ({EXTENDED})"));
        }
        nextest::run(workspace, &mut tests, "see the failed tests above")
    }
}
