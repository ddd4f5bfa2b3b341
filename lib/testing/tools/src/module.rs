use crate::DaprdVersion;
use anyhow::{Context, Result};
use serde::{Deserialize, de::DeserializeOwned};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use trilby_packaging::command::output;
use trilby_packaging::files::fresh;

/// Directory in which daprd's `main` package registers its components, one file per component.
const COMPONENTS: &str = "cmd/daprd/components";

/// The Go toolchain for [`DaprdVersion::Patched`], which needs a newer Go than the other modules.
/// The `go` command downloads the toolchain like a module.
const PATCHED_TOOLCHAIN: &str = "go1.27.3";

/// Dapr's Go module, from which the unmodified Dapr binaries are built.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct DaprModule {
    /// Module path, `github.com/dapr/dapr`.
    pub path: String,
    /// Module version, with a leading `v`.
    pub version: String,
    /// Directory that contains the module's source.
    pub dir: PathBuf,
}

/// Returns the source directory of a Go module, and downloads the module if necessary. `pinned_by`
/// is the directory under `lib/testing/tools/pins` that pins the module's version.
///
/// # Errors
/// Fails if `go mod download` fails or its output cannot be parsed.
pub fn module_source(workspace: &Path, pinned_by: &str, module: &str) -> Result<PathBuf> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Module {
        dir: PathBuf,
    }
    download(workspace, pinned_by, module).map(|Module { dir }| dir)
}

/// Returns the `go` command for the modules of a directory under `lib/testing/tools/pins`.
pub(crate) fn go_command(pinned_by: &str) -> Command {
    let mut go = Command::new("go");
    if pinned_by == DaprdVersion::Patched.pins() {
        go.env("GOTOOLCHAIN", PATCHED_TOOLCHAIN);
    }
    go
}

fn download<T: DeserializeOwned>(workspace: &Path, pinned_by: &str, module: &str) -> Result<T> {
    let mut go = go_command(pinned_by);
    go.current_dir(workspace.join("lib/testing/tools/pins").join(pinned_by));
    let json = output(go.args(["mod", "download", "-json", module]))?;
    serde_json::from_str(&json).context("failed to parse the output of `go mod download`")
}

impl DaprModule {
    /// Locates the module in Go's module cache, downloading it if necessary.
    ///
    /// # Errors
    /// Fails if `go mod download` fails or its output cannot be parsed.
    pub fn find(workspace: &Path) -> Result<Self> {
        Self::pinned_by(workspace, DaprdVersion::Baseline.pins())
    }

    /// Locates the version of the module that a directory under `lib/testing/tools/pins` pins.
    ///
    /// # Errors
    /// Fails like [`Self::find`].
    pub fn pinned_by(workspace: &Path, pins: &str) -> Result<Self> {
        download(workspace, pins, "github.com/dapr/dapr")
    }

    /// Returns the path of Dapr's Helm chart.
    pub fn chart(&self) -> PathBuf {
        self.dir.join("charts/dapr")
    }

    /// Copies the module's source to `to`, keeping only the given daprd components. A copy is the
    /// only way to select components. Build tags cannot select single components, and Go does not
    /// allow overlays for files in its module cache.
    pub(crate) fn copy(&self, to: &Path, components: &[&str]) -> Result<()> {
        fresh(to)?;
        let mut copy = Command::new("cp");
        copy.args(["--recursive", "--no-preserve=mode"]);
        output(copy.arg(self.dir.join(".")).arg(to))?;
        for file in fs::read_dir(to.join(COMPONENTS))? {
            let file = file?.path();
            let name = file.file_stem().unwrap_or_default();
            // This also removes the file for untagged builds, which only reports that a tag is
            // required.
            if !components.iter().any(|component| name == *component) {
                fs::remove_file(file)?;
            }
        }
        Ok(())
    }
}
