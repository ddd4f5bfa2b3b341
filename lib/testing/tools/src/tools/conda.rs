//! Installs binaries from conda-forge. This method is for hosts that have micromamba and can reach
//! only package registries. Installing takes seconds, while compiling Kubernetes takes 15 minutes
//! on two cores.

use super::build::Program;
use crate::checkout::Checkout;
use anyhow::{Context, Result};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;
use trilby_packaging::command::output;
use trilby_packaging::progress::Progress;

/// Timeout for micromamba, in seconds. If micromamba times out, the binaries are built from source
/// instead.
const TIMEOUT_SECS: &str = "180";

/// Returns the conda-forge package that provides a binary. The `CoreDNS` package is older than the
/// version that the Go module pins.
pub(super) fn package(program: &Program) -> Option<&'static str> {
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

/// Installs the binaries that have a conda-forge package. If the download fails, the binaries are
/// built from source later.
pub(super) fn try_install(
    mut programs: Vec<Program>,
    checkout: &Checkout,
    progress: Progress,
) -> Result<()> {
    programs.retain(|program| package(program).is_some());
    if programs.is_empty() {
        return Ok(());
    }
    let packages: BTreeSet<_> = programs.iter().filter_map(package).collect();
    let packages = Vec::from_iter(packages);
    let prefix = checkout.bin().join(".conda");
    let step = format!("try to download {} from conda-forge", packages.join(" "));
    match progress.step(&step, || Ok(from_conda_forge(&prefix, &packages)))? {
        Ok(()) => install(&prefix, &programs, checkout)?,
        Err(error) => progress.note(&format!(
            "download failed, building from source instead: {error:#}"
        )),
    }
    Ok(())
}

/// Installs conda-forge packages into a new prefix, without their dependencies. Use this function
/// for binaries that need only system libraries. micromamba verifies the packages against the
/// channel's digests.
///
/// # Errors
/// Fails if micromamba is missing, the prefix contains other files, or the packages cannot be
/// downloaded within three minutes.
pub fn from_conda_forge(prefix: &Path, packages: &[&str]) -> Result<()> {
    output(create(prefix).arg("--no-deps").args(packages)).map(drop)
}

/// Like [`from_conda_forge`], but also installs the libraries that the package needs.
///
/// # Errors
/// Fails if micromamba is missing or a package cannot be downloaded.
pub fn with_dependencies_from_conda_forge(prefix: &Path, package: &str) -> Result<()> {
    output(create(prefix).arg(package)).map(drop)
}

fn create(prefix: &Path) -> Command {
    let mut create = Command::new("timeout");
    create.args([TIMEOUT_SECS, "micromamba", "create", "--quiet", "--yes"]);
    create.args(["--override-channels", "--channel=conda-forge"]);
    create.arg("--prefix").arg(prefix);
    create
}

fn install(prefix: &Path, programs: &[Program], checkout: &Checkout) -> Result<()> {
    for program in programs {
        let file = prefix.join("bin").join(program.name);
        let moved = fs::rename(&file, program.file(checkout));
        moved.with_context(|| format!("failed to move {}", file.display()))?;
        program.record(checkout)?;
    }
    Ok(fs::remove_dir_all(prefix)?)
}
