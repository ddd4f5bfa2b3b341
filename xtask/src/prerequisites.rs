//! Installs or checks what a command needs, before the command starts to build.

use std::path::Path;

use anyhow::{Context, Result, anyhow, ensure};
use trilby_cluster::Cluster;
use trilby_test_tools::{Progress, debian};

use crate::helpers::on_path;

/// Something that a command needs from the host.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Prerequisite {
    /// A program on `PATH`, and the Debian package that is installed if the program is missing.
    Program(&'static str, &'static str),
    /// The client of conda-forge, for tools that have no other source.
    Micromamba,
    /// Root privileges, and the kernel features of the local cluster.
    Cluster,
    /// The same as `Cluster`, for a command that has the flag `--no-cluster`.
    OptionalCluster,
}

pub(crate) const GIT: Prerequisite = Prerequisite::Program("git", "git");

/// The prerequisites of each command that downloads or builds other programs.
pub(crate) const BUILD: [Prerequisite; 3] = [
    GIT,
    Prerequisite::Program("curl", "curl"),
    Prerequisite::Program("readelf", "binutils"),
];

/// Checks all prerequisites. The error lists each one that is missing, with its remedy.
pub(crate) fn check(workspace: &Path, prerequisites: &[Prerequisite]) -> Result<()> {
    let results = prerequisites.iter().map(|needed| needed.check(workspace));
    let missing = results.filter_map(Result::err);
    let missing: Vec<_> = missing.map(|error| format!("{error:#}")).collect();
    ensure!(
        missing.is_empty(),
        "this host lacks prerequisites, so nothing was built:\n- {}",
        missing.join("\n- ")
    );
    Ok(())
}

// === impl Prerequisite ===

impl Prerequisite {
    fn check(self, workspace: &Path) -> Result<()> {
        match self {
            Self::Program(name, _) if on_path(name).is_some() => Ok(()),
            Self::Program(name, package) => debian::ensure(&[(name, package)], Progress),
            Self::Micromamba => on_path("micromamba").map(drop).context(
                "micromamba is not on the PATH: install it from https://mamba.readthedocs.io",
            ),
            Self::Cluster => Cluster::new(workspace)?.check(),
            Self::OptionalCluster => Self::Cluster.check(workspace).map_err(|error| {
                anyhow!("{error:#}, or use `--no-cluster` to skip the checks that need the cluster")
            }),
        }
    }
}
