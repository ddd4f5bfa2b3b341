//! Compiles workspace binaries, always with the same set of features (docs/adr/0004).

use std::{
    hash::{DefaultHasher, Hash, Hasher},
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result};
use trilby_packaging::image::PROGRAMS;
use trilby_test_process::{output, stream_stderr};
use trilby_test_tools::Progress;

/// Cargo flags that enable every feature that any workspace crate uses. `--examples` makes Cargo
/// include the features of dev-dependencies too.
const UNIFIED_FEATURES: [&str; 3] = ["--locked", "--workspace", "--examples"];

/// A Cargo profile.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Profile {
    /// The profile of the demo and the default of `cargo xtask test`, which compiles fastest.
    Dev,
    /// The profile that is shipped and benchmarked.
    Release,
}

// === impl Profile ===

impl Profile {
    /// Returns the directory of the profile's binaries.
    pub(crate) fn folder(self, workspace: &Path) -> PathBuf {
        workspace.join(match self {
            Self::Dev => "target/debug",
            Self::Release => "target/release",
        })
    }

    fn flag(self) -> &'static str {
        match self {
            Self::Dev => "--profile=dev",
            Self::Release => "--profile=release",
        }
    }
}

/// Compiles the services, the proxy, the CLI and the test app.
pub(crate) fn services(workspace: &Path, profile: Profile, progress: Progress) -> Result<()> {
    programs(workspace, profile, "the services", &PROGRAMS, progress)
}

/// Compiles the named workspace binaries. `label` describes them in messages.
pub(crate) fn programs(
    workspace: &Path,
    profile: Profile,
    label: &str,
    names: &[&str],
    progress: Progress,
) -> Result<()> {
    let mut cargo = Command::new("cargo");
    cargo
        .current_dir(workspace)
        .arg("build")
        .args(UNIFIED_FEATURES);
    cargo.arg(profile.flag());
    cargo.args(names.iter().flat_map(|name| ["--bin", name]));
    compile(&mut cargo, label, progress)
}

/// Runs a Cargo command and shows its progress. `label` describes the binaries in messages.
pub(crate) fn compile(cargo: &mut Command, label: &str, progress: Progress) -> Result<()> {
    // Force Cargo's progress bar, which is off without a terminal, to read the counts from it.
    cargo.env("CARGO_TERM_PROGRESS_WHEN", "always");
    cargo.env("CARGO_TERM_PROGRESS_WIDTH", "80");
    progress.counted(&format!("compile {label}"), |count| {
        let update = |line: &str| bar(line).map(|(done, all)| count.set(done, all));
        stream_stderr(cargo, |line| update(line).unwrap_or_default())
            .with_context(|| format!("failed to compile {label}"))
    })
}

/// Returns the completed and total counts from the last Cargo progress bar in `line`. An example of
/// a bar is `Building [====> ] 12/340: serde`.
fn bar(line: &str) -> Option<(usize, usize)> {
    let (_, bar) = line.rsplit_once("] ")?;
    let (done, all) = bar.split_once(':')?.0.split_once('/')?;
    Some((done.parse().ok()?, all.parse().ok()?))
}

/// Returns an image tag that changes whenever the binaries change. The new tag makes an upgrade
/// replace the pods. The tag is formatted as a version, because Dapr's tools parse it as one.
pub(crate) fn tag(folder: &Path, programs: &[&str]) -> Result<String> {
    let mut sums = Command::new("cksum");
    sums.current_dir(folder).args(programs);
    let mut hasher = DefaultHasher::new();
    output(&mut sums)?.hash(&mut hasher);
    Ok(format!(
        "{}-{:08x}",
        env!("CARGO_PKG_VERSION"),
        hasher.finish() >> 32
    ))
}

#[cfg(test)]
mod tests {
    #[test]
    fn parses_cargo_progress_bar() {
        let line = "    Building [==>   ] 1/9: a\r    Building [===>  ] 12/340: serde, kube\r   Compiling b v1";
        assert_eq!(super::bar(line), Some((12, 340)));
        assert_eq!(super::bar("   Compiling serde v1.0.0"), None);
    }
}
