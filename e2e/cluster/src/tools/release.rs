//! Official releases: taken where their makers' sites answer, and used only if they are what was
//! published.

use super::build::Program;
use crate::command::output;
use crate::elf::architecture;
use crate::paths::{self, Paths};
use crate::progress::Progress;
use anyhow::{Context, Result, bail, ensure};
use serde::Deserialize;
use sha2::digest::Output;
use sha2::{Digest, Sha256, Sha512};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::process::Command;
use std::thread;

const LIST: &str = "e2e/tools/releases.json";
/// What stands before each address instead of `https://`, for people behind a mirror.
const MIRROR: &str = "TRILBY_MIRROR";
/// A site that takes longer to answer, or falls silent for as long, is done without, in seconds.
const PATIENCE: &str = "2";

/// An archive of programs.
#[derive(Debug, Deserialize)]
struct Release {
    /// Host and path. `ARCH` stands for this machine's architecture, as Go calls it.
    address: String,
    programs: Vec<String>,
    /// `sha256:` or `sha512:` and hexadecimal digits, by architecture.
    digests: BTreeMap<String, String>,
}

/// Takes the releases of these programs, all at once. What can't be had is left to be built.
pub(super) fn take(programs: &[Program], paths: &Paths, progress: Progress) -> Result<()> {
    let site = std::env::var(MIRROR).unwrap_or_else(|_| "https:/".to_owned());
    take_from(&site, programs, paths, progress)
}

fn take_from(site: &str, programs: &[Program], paths: &Paths, progress: Progress) -> Result<()> {
    let list = fs::read(paths.source(LIST)).with_context(|| format!("read {LIST}"))?;
    let list: Vec<Release> =
        serde_json::from_slice(&list).with_context(|| format!("read {LIST}"))?;
    thread::scope(|scope| {
        for release in &list {
            let wanted: Vec<&Program> = programs.iter().filter(|it| release.has(it)).collect();
            if !wanted.is_empty() {
                scope.spawn(move || release.try_take(site, &wanted, paths, progress));
            }
        }
    });
    Ok(())
}

// === impl Release ===

impl Release {
    fn has(&self, program: &Program) -> bool {
        self.programs.iter().any(|name| name == program.name)
    }

    fn try_take(&self, site: &str, wanted: &[&Program], paths: &Paths, progress: Progress) {
        let names: Vec<&str> = wanted.iter().map(|program| program.name).collect();
        let (names, host) = (
            names.join(" "),
            self.address.split('/').next().unwrap_or_default(),
        );
        let taken = progress.step(&format!("ask {host} for {names}"), || {
            Ok(self.take(site, wanted, paths))
        });
        if let Ok(Err(error)) = taken {
            let reason = format!("{error:#}");
            let reason = reason.lines().last().unwrap_or_default();
            progress.note(&format!("{names}: not taken, for {reason}"));
        }
    }

    fn take(&self, site: &str, wanted: &[&Program], paths: &Paths) -> Result<()> {
        let digest = self.digests.get(architecture());
        let digest = digest.with_context(|| format!("there is none for {}", architecture()))?;
        let address = self.address.replace("ARCH", architecture());
        let archive = paths
            .source(".cache/releases")
            .join(address.replace('/', "_"));
        paths::write(&archive, "")?;
        let taken = download(&format!("{site}/{address}"), &archive)
            .and_then(|()| check(&archive, digest))
            .and_then(|()| unpack(&archive, wanted, &paths.bin()));
        fs::remove_file(&archive)?;
        taken?;
        wanted.iter().try_for_each(|program| program.record(paths))
    }
}

fn download(address: &str, to: &Path) -> Result<()> {
    let mut curl = Command::new("curl");
    curl.args(["--fail", "--location", "--silent", "--show-error"]);
    curl.args(["--connect-timeout", PATIENCE]);
    curl.args(["--speed-limit", "1", "--speed-time", PATIENCE]);
    output(curl.arg("--output").arg(to).arg(address)).map(drop)
}

fn check(archive: &Path, published: &str) -> Result<()> {
    let found = match published.split_once(':') {
        Some(("sha256", _)) => format!("sha256:{:x}", digest::<Sha256>(archive)?),
        Some(("sha512", _)) => format!("sha512:{:x}", digest::<Sha512>(archive)?),
        _ => bail!("{published} is no digest"),
    };
    ensure!(
        found == published,
        "{} is not what was published: its digest is {found}, not {published}",
        archive.display()
    );
    Ok(())
}

fn digest<D: Digest + io::Write>(file: &Path) -> Result<Output<D>> {
    let mut hash = D::new();
    io::copy(&mut File::open(file)?, &mut hash)?;
    Ok(hash.finalize())
}

/// The programs are somewhere in the archive, and go into one folder.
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
