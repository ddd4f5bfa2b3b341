//! Checks for the programs that `cargo xtask` does not install, before a command starts to build.

use std::path::Path;

use anyhow::{Context, Result, anyhow, ensure};
use trilby_cluster::Cluster;
use trilby_test_process::output;
use trilby_test_tools::go_command;

use crate::helpers::on_path;

/// Something that the user must provide. The README lists these prerequisites.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Prerequisite {
    /// A program on `PATH`, and the Debian package that contains it.
    Program(&'static str, &'static str),
    /// A Go toolchain that can build the pinned modules.
    Go,
    /// The client of conda-forge, for tools that have no other source.
    Micromamba,
    /// Root privileges, and the kernel features of the local cluster.
    Cluster,
    /// The same as `Cluster`, for a command that has the flag `--no-cluster`.
    OptionalCluster,
}

pub(crate) const GIT: Prerequisite = Prerequisite::Program("git", "git");

/// The prerequisites of each command that downloads or builds other programs.
pub(crate) const BUILD: [Prerequisite; 5] = [
    GIT,
    Prerequisite::Program("curl", "curl"),
    Prerequisite::Program("c++", "build-essential"),
    Prerequisite::Program("readelf", "binutils"),
    Prerequisite::Go,
];

/// Checks all prerequisites. The error lists each one that is missing, with its remedy.
pub(crate) fn check(workspace: &Path, prerequisites: &[Prerequisite]) -> Result<()> {
    let results = prerequisites.iter().map(|needed| needed.check(workspace));
    let missing = results.filter_map(Result::err);
    let missing: Vec<_> = missing.map(|error| format!("{error:#}")).collect();
    ensure!(
        missing.is_empty(),
        "this host lacks prerequisites, so nothing was built (see \"Prerequisites\" in \
         README.md):\n- {}",
        missing.join("\n- ")
    );
    Ok(())
}

// === impl Prerequisite ===

impl Prerequisite {
    fn check(self, workspace: &Path) -> Result<()> {
        match self {
            Self::Program(name, package) => find(name, &format!("run `apt-get install {package}`")),
            Self::Go => go(),
            Self::Micromamba => find("micromamba", "install it from https://mamba.readthedocs.io"),
            Self::Cluster => Cluster::new(workspace)?.check(),
            Self::OptionalCluster => Self::Cluster.check(workspace).map_err(|error| {
                anyhow!("{error:#}, or use `--no-cluster` to skip the checks that need the cluster")
            }),
        }
    }
}

fn find(program: &str, remedy: &str) -> Result<()> {
    let path = on_path(program).map(drop);
    path.with_context(|| format!("{program} is not on the PATH: {remedy}"))
}

/// Starts the pinned toolchain, which Go downloads if necessary.
fn go() -> Result<()> {
    let remedy = "install the latest Go from https://go.dev/dl";
    find("go", remedy)?;
    let started = output(go_command().arg("version")).map(drop);
    started.with_context(|| format!("this Go cannot start the pinned toolchain: {remedy}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_lists_each_missing_program_with_its_package() {
        let needed = [
            Prerequisite::Program("missing-one", "first"),
            Prerequisite::Program("sh", "dash"),
            Prerequisite::Program("missing-two", "second"),
        ];
        let error = check(Path::new("."), &needed).unwrap_err().to_string();
        let expected = [
            "- missing-one is not on the PATH: run `apt-get install first`",
            "- missing-two is not on the PATH: run `apt-get install second`",
        ];
        assert_eq!(error.lines().skip(1).collect::<Vec<_>>(), expected);
    }
}
