use crate::toolchain::go_command;
use anyhow::{Context, Result};
use serde::{Deserialize, de::DeserializeOwned};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use trilby_packaging::command::output;
use trilby_packaging::files::fresh;

/// Directory in which daprd's `main` package registers its components, one file per component.
const COMPONENTS: &str = "cmd/daprd/components";

/// A Dapr release that is pinned in `lib/testing/tools/pins`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DaprRelease {
    /// The release that Trilby follows. The chart injects its daprd, and the tests run its suites.
    Baseline,
    /// The release whose control plane is the control in comparisons, and the source of migrations.
    /// It is older than the baseline, because a module of the baseline's scheduler is unavailable.
    Control,
    /// The last release of the previous minor version. It is the oldest source of migrations.
    Previous,
}

/// Dapr's Go module, from which the unmodified Dapr binaries are built.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct DaprModule {
    /// Module path, `github.com/dapr/dapr`.
    pub path: String,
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

fn download<T: DeserializeOwned>(workspace: &Path, pinned_by: &str, module: &str) -> Result<T> {
    let mut go = go_command(workspace)?;
    go.current_dir(workspace.join("lib/testing/tools/pins").join(pinned_by));
    let json = output(go.args(["mod", "download", "-json", module]))?;
    serde_json::from_str(&json).context("failed to parse the output of `go mod download`")
}

// === impl DaprRelease ===

impl DaprRelease {
    /// Returns the version number, without a leading `v`.
    pub const fn version(self) -> &'static str {
        match self {
            Self::Baseline => "1.18.12",
            Self::Control => "1.18.2",
            Self::Previous => "1.17.21",
        }
    }

    /// Returns the flag with which Trilby's placement grants leases to sidecars of this release,
    /// outside Kubernetes.
    pub fn lease_flag(self) -> String {
        format!("--daprd-version={}", self.version())
    }

    /// Locates the release's source in Go's module cache, and downloads it if necessary.
    ///
    /// # Errors
    /// Fails if `go mod download` fails or its output cannot be parsed.
    pub fn module(self, workspace: &Path) -> Result<DaprModule> {
        download(workspace, self.pins(), "github.com/dapr/dapr")
    }

    /// Returns the directory under `lib/testing/tools/pins` that pins the release.
    pub(crate) const fn pins(self) -> &'static str {
        match self {
            Self::Baseline => "dapr",
            Self::Control => "dapr-control",
            Self::Previous => "dapr-previous",
        }
    }
}

// === impl DaprModule ===

impl DaprModule {
    /// Returns the path of Dapr's Helm chart.
    pub fn chart(&self) -> PathBuf {
        self.dir.join("charts/dapr")
    }

    /// Copies the module's source to `to`, and removes all daprd components except `components`. An
    /// empty list keeps all of them. Build tags cannot select single components, and Go does not
    /// allow overlays for files in its module cache.
    pub(crate) fn copy(&self, to: &Path, components: &[&str]) -> Result<()> {
        fresh(to)?;
        let mut copy = Command::new("cp");
        copy.args(["--recursive", "--no-preserve=mode"]);
        output(copy.arg(self.dir.join(".")).arg(to))?;
        if components.is_empty() {
            return Ok(());
        }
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
