mod build;
mod conda;
mod dapr_e2e;
mod ecosystem;
mod go;
mod kubernetes;
mod release;

pub use conda::{from_conda_forge, with_dependencies_from_conda_forge};
pub use kubernetes::KubernetesRelease;

use crate::checkout::Checkout;
use anyhow::{Context, Result};
use build::Build;
use sha2::{Digest, Sha256};
use std::path::{Path, PathBuf};
use trilby_packaging::Binaries;
use trilby_packaging::debian::{self, Requirement};
use trilby_packaging::progress::Progress;

/// Packages needed to create and run the local cluster.
const CLUSTER_PACKAGES: [Requirement; 12] = [
    ("/usr/bin/containerd", "containerd"),
    ("/usr/sbin/runc", "runc"),
    ("/usr/lib/cni/bridge", "containernetworking-plugins"),
    ("/usr/sbin/iptables", "iptables"),
    ("/usr/sbin/nft", "nftables"),
    ("/usr/sbin/conntrack", "conntrack"),
    ("/usr/bin/catatonit", "catatonit"),
    ("/usr/sbin/ip", "iproute2"),
    ("/usr/bin/openssl", "openssl"),
    ("/etc/ssl/certs/ca-certificates.crt", "ca-certificates"),
    ("/usr/bin/setsid", "util-linux"),
    ("/usr/bin/redis-server", "redis-server"),
];

/// A set of external binaries that are needed together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Group {
    /// The API server and its controllers, kubelet, kube-proxy, etcd, `CoreDNS`, kubectl, helm.
    Kubernetes,
    /// The server and node components of [`KubernetesRelease::Newest`] (`kubernetes-newest/NAME`).
    NewestKubernetes,
    /// kube-router, which enforces `NetworkPolicies`.
    Firewall,
    /// Helm only.
    Helm,
    /// The unmodified sidecar, with the components that the demo and the tests use.
    Daprd,
    /// The unmodified sidecar with all of its components (`complete/daprd`), which a release ships.
    CompleteDaprd,
    /// The sidecar of [`Group::Originals`] (`original/daprd`), from which the migration tests start.
    OriginalDaprd,
    /// Dapr's control plane, as a baseline for benchmarks. Each binary is installed as
    /// `original/NAME`.
    Originals,
    /// The sidecar and the control plane of the previous minor version of Dapr (`previous/NAME`).
    PreviousDapr,
    /// The unmodified sidecar with Kafka as its only broker (`kafka/daprd`).
    KafkaDaprd,
    /// Dapr's sentry, placement and scheduler, installed as `unoptimized/NAME`. They compile faster
    /// than [`Group::Originals`], and are not intended for benchmarks.
    DaprServices,
    /// Dapr's integration suite, `dapr-integration`.
    Suite,
    /// The Dapr CLI, `dapr`.
    Cli,
    /// The etcd binary (`scheduler/etcd`). Trilby's scheduler starts this etcd and stores its data
    /// there.
    Etcd,
    /// The same etcd for arm64 (`arm64/etcd`).
    Arm64Etcd,
    /// The short suites among Dapr's end-to-end suites (`dapr-e2e/suites/NAME`), and their apps
    /// (`dapr-e2e/apps/NAME`).
    ShortE2eSuites,
    /// Dapr's other end-to-end suites, and the apps that only these suites need.
    LongE2eSuites,
    /// The programs of Knative Serving (`knative/NAME`).
    Knative,
    /// KEDA's operator and metrics adapter (`keda/NAME`).
    Keda,
    /// cert-manager's controllers (`cert-manager/controller`).
    CertManager,
    /// A program that assesses the health of an object as Flux and Argo CD do (`gitops/health`).
    GitOps,
}

impl Group {
    /// Returns the names of the group's binaries, as [`Tools::path`] expects them.
    pub fn programs(self) -> impl Iterator<Item = &'static str> {
        let programs = self.builds().iter().flat_map(Build::programs);
        programs.map(|program| program.name)
    }

    fn builds(self) -> &'static [Build] {
        match self {
            Self::Kubernetes => &kubernetes::DEFAULT,
            Self::NewestKubernetes => &kubernetes::NEWEST,
            Self::Firewall => &kubernetes::FIREWALL,
            Self::Helm => &kubernetes::HELM,
            Self::Daprd => &build::DAPRD,
            Self::CompleteDaprd => &build::COMPLETE_DAPRD,
            Self::OriginalDaprd => &build::ORIGINAL_DAPRD,
            Self::Originals => &build::ORIGINALS,
            Self::PreviousDapr => &build::PREVIOUS,
            Self::KafkaDaprd => &build::KAFKA_DAPRD,
            Self::DaprServices => &build::DAPR_SERVICES,
            Self::Suite => &build::SUITE,
            Self::Cli => &build::CLI,
            Self::Etcd => &build::ETCD,
            Self::Arm64Etcd => &build::ARM64_ETCD,
            Self::ShortE2eSuites => &dapr_e2e::SHORT,
            Self::LongE2eSuites => &dapr_e2e::LONG,
            Self::Knative => &ecosystem::KNATIVE,
            Self::Keda => &ecosystem::KEDA,
            Self::CertManager => &ecosystem::CERT_MANAGER,
            Self::GitOps => &ecosystem::GITOPS,
        }
    }
}

/// Handle to external binaries that are installed and ready to run.
#[derive(Clone, Debug)]
pub struct Tools {
    checkout: Checkout,
}

impl Tools {
    /// Installs the binaries that are missing or outdated. Tries official releases first, then
    /// conda-forge packages, and builds the rest from pinned Go modules.
    ///
    /// # Errors
    /// Fails if a download has a wrong digest, if a Debian package, the Go toolchain or a Go module
    /// is unavailable, or if a build fails.
    pub fn ensure(workspace: &Path, groups: &[Group], progress: Progress) -> Result<Self> {
        let checkout = Checkout::new(workspace)?;
        if groups.contains(&Group::Kubernetes) {
            debian::ensure(&CLUSTER_PACKAGES, progress)?;
        }
        if groups.contains(&Group::Firewall) {
            debian::ensure(&[("/sbin/ipset", "ipset")], progress)?;
        }
        let builds = || groups.iter().flat_map(|group| group.builds());
        let outdated = || -> Vec<_> {
            builds()
                .flat_map(|build| build.outdated(&checkout))
                .collect()
        };
        release::try_install(&outdated(), &checkout, progress)?;
        conda::try_install(outdated(), &checkout, progress)?;
        go::ensure(builds(), &checkout, progress)?;
        Ok(Self { checkout })
    }

    /// Returns the binaries from which the bundle is built. These are the
    /// workspace binaries in `programs`, and the binaries of [`Group::Daprd`] and [`Group::Etcd`].
    pub fn binaries(&self, programs: &Path) -> Binaries {
        Binaries {
            programs: programs.to_owned(),
            daprd: self.path("daprd"),
            etcd: self.path("scheduler/etcd"),
        }
    }

    /// Returns the path of a binary, such as `kubectl` or `original/operator`.
    pub fn path(&self, name: &str) -> PathBuf {
        self.checkout.bin().join(name)
    }

    /// Returns the path of `program` from a conda-forge package, such as `consul=1.7.3`. Installs the
    /// package first if necessary.
    ///
    /// # Errors
    /// Fails if micromamba is missing or the package cannot be downloaded.
    pub fn conda_program(&self, package: &str, program: &str) -> Result<PathBuf> {
        let prefix = self.checkout.bin().join("conda").join(package);
        let file = prefix.join("bin").join(program);
        if !file.exists() {
            from_conda_forge(&prefix, &[package]).with_context(|| {
                format!("failed to install {package} from conda-forge; is micromamba on the PATH?")
            })?;
        }
        Ok(file)
    }

    /// Returns a hash of the build inputs of all binaries in a group.
    ///
    /// # Errors
    /// Fails if a pinned Go module cannot be read.
    pub fn stamp(&self, group: Group) -> Result<String> {
        let programs = group.builds().iter().flat_map(Build::programs);
        let stamps: Result<Vec<String>> = programs
            .map(|program| program.stamp(&self.checkout))
            .collect();
        Ok(hex::encode(Sha256::digest(stamps?.concat())))
    }
}
