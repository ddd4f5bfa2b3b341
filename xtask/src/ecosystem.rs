//! `cargo xtask ecosystem`: tests the release build with the programs that users run next to it.

mod postgres;

use std::path::Path;

use anyhow::Result;
use clap::{Args, ValueEnum};
use trilby_cluster::Spec;
use trilby_test_tools::{Group, Progress, Tools, browser, debian, prometheus};

use crate::{
    build::Profile,
    cluster::while_running,
    local, nextest,
    prerequisites::{BUILD, Prerequisite},
};

/// Arguments of `cargo xtask ecosystem`.
#[derive(Debug, Args)]
pub(crate) struct Ecosystem {
    /// Programs to test with [default: all]
    #[arg(value_name = "NAME")]
    programs: Vec<Program>,
    /// Keep the local cluster and the installed programs running after the tests
    #[arg(long)]
    keep_cluster: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
enum Program {
    /// Knative Serving, with Traefik as its ingress
    Knative,
    /// Functions of `OpenFunction` in Go, Java and JavaScript, also on Knative
    Functions,
    /// Traefik as a Gateway for API keys, with the Python, JavaScript and Java SDKs behind NAT
    Gateway,
    /// KEDA, which scales apps on their workflow backlog and on the calls of a shared instance
    Keda,
    /// cert-manager, which issues and renews sentry's CA
    CertManager,
    /// Consul, through which apps on three self-hosted servers find each other
    Consul,
    /// systemd, which runs three servers and two app hosts from the Debian packages
    Systemd,
    /// The health checks of Flux and Argo CD
    Gitops,
    /// Helm 3 and Helm 4, with Trilby as a subchart
    Helm,
    /// Prometheus, with the chart's scrape settings, dashboards and alerts
    Prometheus,
    /// oauth2-proxy, for single sign-on to the console
    Oauth2Proxy,
    /// A shop that uses the Python, JavaScript and Java SDKs, Redis and Postgres
    Shop,
    /// Kafka, as the broker of that shop
    Kafka,
    /// Patroni, which moves the PostgreSQL primary while workflows and jobs run
    Patroni,
    /// The oldest and the newest supported PostgreSQL, as the scheduler's job store
    Postgresql,
}

// === impl Ecosystem ===

impl Ecosystem {
    /// Returns what the host needs for the selected programs.
    pub(crate) fn prerequisites(&self) -> Vec<Prerequisite> {
        let mut prerequisites = BUILD.to_vec();
        if self.cluster_tests().next().is_some() {
            prerequisites.push(Prerequisite::Cluster);
        }
        if self.selected() != [Program::Patroni] {
            prerequisites.push(Prerequisite::Micromamba);
        }
        prerequisites
    }

    fn selected(&self) -> &[Program] {
        match &self.programs[..] {
            [] => Program::value_variants(),
            programs => programs,
        }
    }

    fn cluster_tests(&self) -> impl Iterator<Item = (&'static str, &'static [Group])> {
        self.selected().iter().filter_map(|program| program.tests())
    }
}

// === impl Program ===

impl Program {
    /// Returns the path of the program's test module, and the binaries that take long to build.
    /// Returns `None` if the program is tested without the local cluster.
    const fn tests(self) -> Option<(&'static str, &'static [Group])> {
        Some(match self {
            Self::Knative => ("ecosystem::knative::", &[Group::Knative]),
            Self::Functions => ("ecosystem::functions::", &[Group::Knative]),
            Self::Gateway => ("ecosystem::gateway::", &[]),
            Self::Keda => ("ecosystem::keda::", &[Group::Keda]),
            Self::CertManager => ("ecosystem::cert_manager::", &[Group::CertManager]),
            Self::Consul => ("ecosystem::consul::", &[Group::Cli]),
            Self::Systemd => ("ecosystem::systemd::", &[Group::Cli]),
            Self::Gitops => ("ecosystem::gitops::", &[Group::GitOps]),
            Self::Helm => ("ecosystem::helm::", &[]),
            Self::Prometheus => ("ecosystem::prometheus::", &[]),
            Self::Oauth2Proxy => ("single_sign_on::", &[]),
            Self::Shop => ("ecosystem::shop::", &[]),
            Self::Kafka => ("ecosystem::kafka::", &[Group::KafkaDaprd]),
            Self::Patroni | Self::Postgresql => return None,
        })
    }
}

/// Builds the selected programs, and runs their tests.
pub(crate) fn run(workspace: &Path, args: &Ecosystem) -> Result<()> {
    let mut result = Ok(());
    if args.selected().contains(&Program::Patroni) {
        result = postgres::test_patroni(workspace);
    }
    if args.selected().contains(&Program::Postgresql) {
        result = result.and(postgres::test_versions(workspace));
    }
    if args.cluster_tests().next().is_some() {
        result = result.and(run_on_cluster(workspace, args));
    }
    result
}

fn run_on_cluster(workspace: &Path, args: &Ecosystem) -> Result<()> {
    let selected = args.selected();
    let (modules, groups): (Vec<_>, Vec<_>) = args.cluster_tests().unzip();
    Tools::ensure(workspace, &groups.concat(), Progress)?;
    if selected.contains(&Program::Prometheus) || selected.contains(&Program::Shop) {
        prometheus::ensure(Progress)?;
    }
    if selected.contains(&Program::Systemd) {
        let packages = [
            ("/usr/bin/dh", "debhelper"),
            ("/usr/bin/systemd-nspawn", "systemd-container"),
        ];
        debian::ensure(&packages, Progress)?;
    }
    if selected.contains(&Program::Oauth2Proxy) {
        browser::ensure(workspace, Progress)?;
        // The test has no network, so it cannot install the proxy itself.
        browser::oauth2_proxy(workspace)?;
    }
    while_running(workspace, args.keep_cluster, || {
        let mut nextest =
            local::nextest(workspace, "ecosystem", Profile::Release, Spec::default())?;
        nextest.args(modules);
        nextest::run(
            workspace,
            &mut nextest,
            "add --keep-cluster to keep the cluster for debugging",
        )
    })
}
