//! Downloads official releases and verifies them against the published digests.

use super::build::Program;
use crate::checkout::Checkout;
use anyhow::{Context, Result};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use trilby_packaging::command::output;
use trilby_packaging::progress::Progress;
use trilby_packaging::{architecture, download, files};
use trilby_test_process::parallel;

const LIST: &str = "lib/testing/tools/pins/releases.json";
/// How long a download may stall before the next installation method is tried.
const FALLBACK_TIMEOUT: Duration = Duration::from_secs(2);

/// A release archive that contains one or more binaries.
#[derive(Debug, Deserialize)]
struct Release {
    /// Host and path of the archive. `ARCH` is replaced by the host's Go architecture name.
    address: String,
    programs: Vec<String>,
    /// Digest of the archive for each architecture: `sha256:` or `sha512:`, followed by hex digits.
    digests: BTreeMap<String, String>,
}

/// Installs binaries from their releases.
struct Installer<'a> {
    /// URL prefix that is prepended to each release's `address`.
    site: String,
    checkout: &'a Checkout,
    progress: Progress,
}

/// Installs the official releases of these binaries. Skips any binary that cannot be downloaded,
/// and leaves that binary to the next installation method. A wrong digest is an error.
pub(super) fn try_install(
    programs: &[Program],
    checkout: &Checkout,
    progress: Progress,
) -> Result<()> {
    let installer = Installer {
        site: download::site(),
        checkout,
        progress,
    };
    installer.install_all(programs)
}

// === impl Release ===

impl Release {
    fn has(&self, program: &Program) -> bool {
        self.programs.iter().any(|name| name == program.name)
    }
}

// === impl Installer ===

impl Installer<'_> {
    fn install_all(&self, programs: &[Program]) -> Result<()> {
        let list: Vec<Release> = serde_json::from_slice(&files::read(&self.checkout.source(LIST))?)
            .with_context(|| format!("failed to parse {LIST}"))?;
        parallel::try_for_each(&list, |release| {
            let needed: Vec<_> = programs
                .iter()
                .filter(|program| release.has(program))
                .collect();
            if needed.is_empty() {
                return Ok(());
            }
            let name = release.address.replace('/', "_");
            let archive = self.checkout.source(".cache/releases").join(name);
            files::write(&archive, "")?;
            let names: Vec<_> = needed.iter().map(|program| program.name).collect();
            let step = format!("try to download the release of {}", names.join(" "));
            let install = || self.install(release, &needed, &archive);
            let installed = self.progress.step(&step, install);
            fs::remove_file(&archive)?;
            installed
        })
    }

    fn install(&self, release: &Release, needed: &[&Program], archive: &Path) -> Result<()> {
        let digest = match self.fetch(release, archive) {
            Ok(digest) => digest,
            Err(error) => {
                let reason = format!("{error:#}");
                let reason = reason.lines().last().unwrap_or_default();
                self.progress.note(&format!("release not used: {reason}"));
                return Ok(());
            }
        };
        download::verify(archive, digest)?;
        unpack(archive, needed, &self.checkout.bin())?;
        needed
            .iter()
            .try_for_each(|program| program.record(self.checkout))
    }

    /// Downloads a release to `archive` and returns the archive's expected digest.
    fn fetch<'r>(&self, release: &'r Release, archive: &Path) -> Result<&'r str> {
        let digest = release.digests.get(architecture());
        let digest =
            digest.with_context(|| format!("no release for architecture {}", architecture()))?;
        let address = release.address.replace("ARCH", architecture());
        let url = format!("{}/{address}", self.site);
        download::fetch(&url, archive, FALLBACK_TIMEOUT)?;
        Ok(digest)
    }
}

/// Extracts the binaries into the directory `to`. The binaries can be at any path in the archive.
fn unpack(archive: &Path, programs: &[&Program], to: &Path) -> Result<()> {
    fs::create_dir_all(to)?;
    let mut tar = Command::new("tar");
    tar.args(["--extract", "--gzip", "--no-same-owner", "--no-anchored"]);
    tar.args(["--transform=s,.*/,,", "--directory"]).arg(to);
    let names = programs.iter().map(|program| program.name);
    output(tar.arg("--file").arg(archive).args(names)).map(drop)
}

#[cfg(test)]
mod tests;
