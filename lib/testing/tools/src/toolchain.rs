//! Provides the Go toolchain of all builds, also on a host without Go.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result};
use trilby_packaging::{
    architecture, command::output, debian, download, files, progress::Progress,
};

/// The version that Dapr's release uses.
pub(crate) const TOOLCHAIN: &str = "go1.26.11";

/// The digest of the toolchain's module archive for each architecture.
const DIGESTS: [(&str, &str); 2] = [
    (
        "amd64",
        "sha256:e1edb778de0aa08c8e827f5a873b35a46afe680fb241482c531725b2355e470d",
    ),
    (
        "arm64",
        "sha256:51902dab7e130b07083119a36ce09e0cc50fdd9d0d64184c24bd302072ad8b70",
    ),
];

/// Returns the `go` command with the pinned toolchain. A Go on the `PATH` downloads that toolchain
/// itself. Without one that can, this function installs the toolchain in the workspace's cache.
///
/// # Errors
/// Fails if the toolchain cannot be downloaded, or has a wrong digest.
pub fn go_command(workspace: &Path) -> Result<Command> {
    let pinned = |program: &Path| {
        let mut go = Command::new(program);
        go.env("GOTOOLCHAIN", TOOLCHAIN);
        go
    };
    // Versions before 1.21 ignore the variable.
    let version = output(pinned(Path::new("go")).arg("version"));
    if version.is_ok_and(|version| version.contains(TOOLCHAIN)) {
        return Ok(pinned(Path::new("go")));
    }
    let mut go = pinned(&ensure(workspace)?.join("bin/go"));
    go.env_remove("GOROOT");
    Ok(go)
}

/// Returns the root directory of the installed toolchain.
fn ensure(workspace: &Path) -> Result<PathBuf> {
    let helpers = workspace.join(".cache/helpers");
    let root = helpers.join(TOOLCHAIN);
    fs::create_dir_all(&helpers)?;
    // Several builds start at the same time.
    let lock = File::open(&helpers)?;
    lock.lock()?;
    if !root.exists() {
        Progress.step(&format!("install {TOOLCHAIN}"), || install(&root))?;
    }
    Ok(root)
}

fn install(root: &Path) -> Result<()> {
    let architecture = architecture();
    let pinned = DIGESTS.iter().find(|(name, _)| *name == architecture);
    let (_, digest) = pinned.with_context(|| format!("no Go for architecture {architecture}"))?;
    let version = format!("v0.0.1-{TOOLCHAIN}.linux-{architecture}");
    let site = download::site();
    let url = format!("{site}/proxy.golang.org/golang.org/toolchain/@v/{version}.zip");
    let staging = root.with_file_name("go-download");
    files::fresh(&staging)?;
    let archive = staging.join("go.zip");
    download::fetch(&url, &archive, download::STALL_TIMEOUT)?;
    download::verify(&archive, digest)?;
    debian::ensure(&[("/usr/bin/unzip", "unzip")], Progress)?;
    let mut unzip = Command::new("unzip");
    output(unzip.arg("-q").arg(&archive).arg("-d").arg(&staging))?;
    let unpacked = staging.join(format!("golang.org/toolchain@{version}"));
    fs::rename(unpacked, root)?;
    Ok(fs::remove_dir_all(staging)?)
}
