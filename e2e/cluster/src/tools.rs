mod build;
mod conda;
mod go;
mod release;

pub use conda::from_conda_forge;

use crate::debian;
use crate::paths::Paths;
use crate::progress::Progress;
use anyhow::Result;
use build::Build;
use sha2::{Digest, Sha256};
use std::path::{Path, PathBuf};

/// Tools that are needed together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Group {
    /// The API server and its controllers, kubelet, kube-proxy, etcd, `CoreDNS`, kubectl, helm.
    Kubernetes,
    /// Helm alone.
    Helm,
    /// The unmodified sidecar, with the components that the demo and the tests use.
    Daprd,
    /// Dapr's own control plane, to measure against; the files are `original/NAME`.
    Originals,
    /// Dapr's placement alone, `dapr-placement`, to run beside ours; not for measurements.
    DaprPlacement,
    /// Dapr's integration suite as one test binary, `dapr-integration`, and the sidecar with the
    /// components that it loads, `original/daprd`.
    Suite,
    /// The sidecar of the suite alone, `original/daprd`, which has an in-memory state store.
    SuiteDaprd,
    /// The `dapr` command.
    Cli,
    /// What our scheduler starts as its store, `scheduler/etcd`.
    Etcd,
}

impl Group {
    fn builds(self) -> &'static [Build] {
        match self {
            Self::Kubernetes => &build::KUBERNETES,
            Self::Helm => &build::HELM,
            Self::Daprd => &build::DAPRD,
            Self::Originals => &build::ORIGINALS,
            Self::DaprPlacement => &build::DAPR_PLACEMENT,
            Self::Suite => &build::SUITE,
            Self::SuiteDaprd => &build::SUITE[1..],
            Self::Cli => &build::CLI,
            Self::Etcd => &build::ETCD,
        }
    }
}

/// The programs, ready to run.
#[derive(Clone, Debug)]
pub struct Tools {
    paths: Paths,
}

impl Tools {
    /// Brings what is missing or of another version: official releases where their makers' sites
    /// answer, then conda-forge's packages, and builds from pinned Go modules for the rest.
    ///
    /// # Errors
    /// When a Debian package, Go or a module can't be had.
    pub fn ensure(workspace: &Path, groups: &[Group], progress: Progress) -> Result<Self> {
        let paths = Paths::new(workspace)?;
        if groups.contains(&Group::Kubernetes) {
            debian::ensure(&debian::CLUSTER, progress)?;
        }
        let builds = || groups.iter().flat_map(|group| group.builds());
        let lacking = || -> Vec<_> { builds().flat_map(|it| it.lacking(&paths)).collect() };
        release::take(&lacking(), &paths, progress)?;
        conda::take(lacking(), &paths, progress)?;
        go::ensure(builds(), &paths, progress)?;
        Ok(Self { paths })
    }

    /// The path of a program, such as `kubectl` or `original/operator`.
    pub fn path(&self, name: &str) -> PathBuf {
        self.paths.bin().join(name)
    }

    /// What a group's programs are of, as one word.
    pub(crate) fn stamp(&self, group: Group) -> Result<String> {
        let programs = group.builds().iter().flat_map(Build::programs);
        let stamps: Result<Vec<String>> = programs.map(|it| it.stamp(&self.paths)).collect();
        Ok(format!("{:x}", Sha256::digest(stamps?.concat())))
    }
}
