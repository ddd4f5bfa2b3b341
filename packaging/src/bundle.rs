//! Writes the offline bundle for `dapr init --from-dir`. The bundle works with or without `--slim`.

use crate::base::Base;
use crate::command::output;
use crate::{Binaries, architecture, files, image};
use anyhow::{Context, Result};
use serde_json::json;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

/// Workspace binaries that are copied into the bundle as plain files, not as archives. They are the
/// control plane and a sample app.
const COPIED: [&str; 2] = ["trilby", "testapp"];
/// Workspace binaries that the Dapr CLI installs from the bundle.
const INSTALLED: [&str; 2] = ["placement", "scheduler"];

/// Contents of `details.json`. The first two keys hold the runtime and CLI versions. Dapr CLI
/// 1.16.5 also requires a value for every other key.
const DETAILS: [(&str, &str); 7] = [
    ("daprd", "1.18.12"),
    ("cli", "1.16.5"),
    ("dashboard", "none"),
    ("daprBinarySubDir", ARCHIVES),
    ("dockerImageSubDir", IMAGES),
    ("daprImageName", IMAGE),
    ("daprImageFileName", IMAGE_FILE),
];
const ARCHIVES: &str = "dist";
/// Directory in the bundle that contains the container image. `dapr init` loads this image unless
/// `--slim` is set.
const IMAGES: &str = "docker";
const IMAGE: &str = "ghcr.io/trilby-dev/dapr/dapr:1.18.12";
const IMAGE_FILE: &str = "dapr.tar";

/// A stub script that replaces the dashboard. The Dapr CLI rejects a bundle that has no dashboard.
/// `dapr dashboard` runs this script.
const NO_DASHBOARD: &str = "#!/bin/sh\necho 'This bundle has no dashboard.' >&2\nexit 1\n";

/// Returns the names of the workspace binaries that the bundle contains.
pub fn programs() -> Vec<&'static str> {
    [COPIED, INSTALLED].concat()
}

/// Writes a bundle to `folder`, in the layout of Dapr's bundles. The bundle contains the unmodified
/// daprd and the binaries listed by [`programs`].
///
/// # Errors
/// Fails if a binary has not been built, or requires a newer glibc than the one in `base`. Also
/// fails if `folder` cannot be written.
pub fn write(folder: &Path, base: &Base, binaries: &Binaries) -> Result<()> {
    let Binaries {
        programs, daprd, ..
    } = binaries;
    files::fresh(folder)?;
    let details = DETAILS.map(|(name, value)| (name, json!(value)));
    let details = serde_json::Map::from_iter(details.map(|(name, value)| (name.into(), value)));
    files::write(&folder.join("details.json"), serde_json::to_vec(&details)?)?;
    write_image(&folder.join(IMAGES), base, binaries)?;
    for name in COPIED {
        let copied = fs::copy(programs.join(name), folder.join(name));
        copied.with_context(|| format!("failed to copy {name}: has it been built?"))?;
    }
    let archives = folder.join(ARCHIVES);
    fs::create_dir(&archives)?;
    pack(&archives, "daprd", daprd.parent().unwrap_or(daprd), "daprd")?;
    for name in INSTALLED {
        pack(&archives, name, programs, name)?;
    }
    // Use the layout of Dapr's dashboard archive: the binary, with a `web` directory next to it.
    let dashboard = archives.join("release/linux/dashboard");
    fs::create_dir_all(dashboard.with_file_name("web"))?;
    fs::write(&dashboard, NO_DASHBOARD)?;
    fs::set_permissions(&dashboard, PermissionsExt::from_mode(0o755))?;
    pack(&archives, "dashboard", &archives, "release")?;
    Ok(fs::remove_dir_all(archives.join("release"))?)
}

/// Writes the container image for `dapr init`. The image contains placement, the scheduler and
/// etcd.
fn write_image(folder: &Path, base: &Base, binaries: &Binaries) -> Result<()> {
    let mut contents = INSTALLED.map(|name| binaries.programs.join(name)).to_vec();
    contents.push(binaries.etcd.clone());
    fs::create_dir(folder)?;
    image::save(&[base.image(IMAGE, &contents)?], &folder.join(IMAGE_FILE))
}

/// Packs the file or directory `from/packed` into an archive for the program `name`. The archive is
/// written to the directory `archives`.
fn pack(archives: &Path, name: &str, from: &Path, packed: &str) -> Result<()> {
    let archive = format!("{name}_linux_{}.tar.gz", architecture());
    let mut tar = Command::new("tar");
    tar.args(["--create", "--gzip", "--file"]);
    tar.arg(archives.join(archive)).arg("--directory").arg(from);
    output(tar.arg(packed)).map(drop)
}
