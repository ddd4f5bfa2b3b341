//! conda-forge's builds, for machines that reach package registries alone and have micromamba. They
//! take seconds; to compile Kubernetes takes a quarter of an hour on two cores.

use super::build::Program;
use crate::command::output;
use crate::paths::Paths;
use crate::progress::Progress;
use anyhow::{Context, Result};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

/// After so many seconds the programs are built instead.
const DEADLINE: &str = "180";

/// The package that has a program. Kubernetes and `CoreDNS` are older than the modules pin them.
fn package(program: &Program) -> Option<&'static str> {
    Some(match program.name {
        "kube-apiserver" | "kube-controller-manager" | "kube-scheduler" => {
            "kubernetes-server=1.34.3"
        }
        "kubelet" | "kube-proxy" => "kubernetes-node=1.34.3",
        "kubectl" => "kubernetes-client=1.34.3",
        "helm" => "kubernetes-helm=4.1.0",
        "coredns" => "coredns=1.8.4",
        _ => return None,
    })
}

/// Takes those of the programs that have a package. If that fails they are left to be built.
pub(super) fn take(mut programs: Vec<Program>, paths: &Paths, progress: Progress) -> Result<()> {
    programs.retain(|it| package(it).is_some());
    if programs.is_empty() {
        return Ok(());
    }
    let packages: BTreeSet<_> = programs.iter().filter_map(package).collect();
    let packages = Vec::from_iter(packages);
    let prefix = paths.bin().join(".conda");
    let step = format!("ask conda-forge for {}", packages.join(" "));
    match progress.step(&step, || Ok(from_conda_forge(&prefix, &packages)))? {
        Ok(()) => install(&prefix, &programs, paths)?,
        Err(error) => progress.note(&format!("built instead: {error:#}")),
    }
    Ok(())
}

/// Puts packages of conda-forge below a new prefix, without what they depend on: for programs that need no
/// library but the system's. micromamba checks the channel's digests.
///
/// # Errors
/// Without micromamba, if the prefix has other files, or if the packages can't be had in three minutes.
pub fn from_conda_forge(prefix: &Path, packages: &[&str]) -> Result<()> {
    let mut create = Command::new("timeout");
    create.args([DEADLINE, "micromamba", "create", "--quiet", "--yes"]);
    create.args(["--no-deps", "--override-channels", "--channel=conda-forge"]);
    output(create.arg("--prefix").arg(prefix).args(packages)).map(drop)
}

fn install(prefix: &Path, programs: &[Program], paths: &Paths) -> Result<()> {
    for program in programs {
        let file = prefix.join("bin").join(program.name);
        let moved = fs::rename(&file, program.file(paths));
        moved.with_context(|| format!("move {}", file.display()))?;
        program.record(paths)?;
    }
    Ok(fs::remove_dir_all(prefix)?)
}
