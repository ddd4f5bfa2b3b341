//! What is compiled, always with the one set of features (docs/adr/0004).

use std::{
    hash::{DefaultHasher, Hash, Hasher},
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result};
use trilby_cluster::{Progress, followed, images::PROGRAMS, output};

/// The features that all crates of the workspace ask for together, with those of their tests: these
/// count only where examples are wanted too, though there are none.
const ALIKE: [&str; 3] = ["--locked", "--workspace", "--examples"];

/// One of cargo's profiles.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Profile {
    /// Compiles in half the time; for a first look.
    Dev,
    /// What ships, and is tested and measured.
    Release,
}

// === impl Profile ===

impl Profile {
    /// The one that takes less time here: release if it was compiled before.
    pub(crate) fn quickest(workspace: &Path) -> Self {
        let is_compiled = Self::Release.folder(workspace).join(PROGRAMS[0]).exists();
        if is_compiled {
            Self::Release
        } else {
            Self::Dev
        }
    }

    /// Where its programs are.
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

/// Compiles the services, the proxy and the test application.
pub(crate) fn services(workspace: &Path, profile: Profile, progress: Progress) -> Result<()> {
    programs(workspace, profile, "the services", &PROGRAMS, progress)
}

/// Compiles programs of the workspace; `what` names them to people.
pub(crate) fn programs(
    workspace: &Path,
    profile: Profile,
    what: &str,
    names: &[&str],
    progress: Progress,
) -> Result<()> {
    let mut cargo = Command::new("cargo");
    cargo.current_dir(workspace).arg("build").args(ALIKE);
    cargo.arg(profile.flag());
    cargo.args(names.iter().flat_map(|name| ["--bin", name]));
    compile(&mut cargo, what, progress)
}

/// Runs a Cargo command and shows its progress; `what` names the programs in messages.
pub(crate) fn compile(cargo: &mut Command, what: &str, progress: Progress) -> Result<()> {
    // What would speed up a second build makes the first a tenth longer.
    cargo.env("CARGO_INCREMENTAL", "0");
    // Its bar says how much is left, but only to those who insist.
    cargo.env("CARGO_TERM_PROGRESS_WHEN", "always");
    cargo.env("CARGO_TERM_PROGRESS_WIDTH", "80");
    progress.counted(&format!("compile {what}"), |count| {
        let see = |line: &str| bar(line).map(|(done, all)| count.set(done, all));
        followed(cargo, |line| see(line).unwrap_or_default())
            .with_context(|| format!("{what} do not compile"))
    })
}

/// Reads the last `Building [====>    ] 12/340: serde` of a line.
fn bar(line: &str) -> Option<(usize, usize)> {
    let (_, bar) = line.rsplit_once("] ")?;
    let (done, all) = bar.split_once(':')?.0.split_once('/')?;
    Some((done.parse().ok()?, all.parse().ok()?))
}

/// A tag that changes with the programs, so that an upgrade replaces the pods of changed ones.
/// It stays a version, since tools of Dapr read it as one.
pub(crate) fn tag(workspace: &Path, profile: Profile) -> Result<String> {
    let mut sums = Command::new("cksum");
    sums.current_dir(profile.folder(workspace)).args(PROGRAMS);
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
    fn cargo_s_bar_says_how_much_is_left() {
        let line = "    Building [==>   ] 1/9: a\r    Building [===>  ] 12/340: serde, kube\r   Compiling b v1";
        assert_eq!(super::bar(line), Some((12, 340)));
        assert_eq!(super::bar("   Compiling serde v1.0.0"), None);
    }
}
