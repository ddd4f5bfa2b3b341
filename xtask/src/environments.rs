//! `cargo xtask environments`: runs the tests on clusters that differ from the default one
//! (docs/testing/method.md).

mod arm64;

use std::path::Path;

use anyhow::Result;
use clap::{Args, ValueEnum};
use trilby_cluster::Spec;
use trilby_test_tools::{Group, KubernetesRelease, Progress, Tools};

use crate::{build::Profile, cluster::while_running, local, nextest};

/// Arguments of `cargo xtask environments`.
#[derive(Debug, Args)]
pub(crate) struct Environments {
    /// Environments to test in [default: all]
    #[arg(value_name = "NAME")]
    names: Vec<Environment>,
    /// Keep the local cluster running after the tests
    #[arg(long)]
    keep_cluster: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Environment {
    /// Three worker nodes, which are cut off, killed and drained under load
    ThreeNodes,
    /// A network plugin that enforces network policies
    NetworkPolicies,
    /// The oldest version of Kubernetes that the chart accepts
    OldestKubernetes,
    /// The newest version of Kubernetes, which takes about 15 minutes to compile
    NewestKubernetes,
    /// Images for arm64, which qemu emulates
    Arm64,
}

/// Tests in each selected environment, even if one fails.
pub(crate) fn run(workspace: &Path, args: &Environments) -> Result<()> {
    let selected = match &args.names[..] {
        [] => Environment::value_variants(),
        names => names,
    };
    while_running(workspace, args.keep_cluster, || {
        let results = selected.iter().map(|name| name.test(workspace));
        results.fold(Ok(()), Result::and)
    })
}

/// Runs the tests of a nextest profile, except for those of self-hosted mode, which use no cluster.
fn run_tier(workspace: &Path, tier: &str, spec: Spec) -> Result<()> {
    Tools::ensure(workspace, &[Group::Cli], Progress)?;
    let mut tests = local::nextest(workspace, tier, Profile::Release, spec)?;
    tests.arg("--filterset=test(/^cluster::/)");
    nextest::run(workspace, &mut tests, "see the failed tests above")
}

// === impl Environment ===

impl Environment {
    fn test(self, workspace: &Path) -> Result<()> {
        let run = |tier, spec| run_tier(workspace, tier, spec);
        let with_release = |release| Spec {
            release,
            ..Spec::default()
        };
        match self {
            Self::ThreeNodes => {
                Tools::ensure(workspace, &[Group::Originals], Progress)?;
                // The first node runs the API server and the shop's databases.
                run("three-nodes", Spec::with_nodes(4))
            }
            Self::NetworkPolicies => {
                let spec = Spec {
                    has_firewall: true,
                    ..Spec::default()
                };
                run("cluster", spec).and(run("network-policies", spec))
            }
            Self::OldestKubernetes => run("cluster", with_release(KubernetesRelease::Oldest)),
            Self::NewestKubernetes => run("cluster", with_release(KubernetesRelease::Newest)),
            Self::Arm64 => arm64::test(workspace),
        }
    }
}
