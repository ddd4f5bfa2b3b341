//! Cargo's helpers, installed into the ignored cache so that a fresh machine needs none.

use std::{
    env,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Result;
use trilby_cluster::{Progress, from_conda_forge, output};

/// Names, and versions of crates.io and of conda-forge.
const HELPERS: [(&str, [&str; 2]); 2] = [
    ("cargo-nextest", ["0.9.151", "0.9.132"]),
    ("cargo-deny", ["0.20.2", "0.19.0"]),
];
const ROOT: &str = ".cache/cargo";

/// Installs what is missing or of another version: from conda-forge in seconds, or else from its source.
pub(crate) fn ensure(workspace: &Path) -> Result<()> {
    let root = workspace.join(ROOT);
    let is_missing = |(name, versions): &(&str, [&str; 2])| {
        on_path(name).is_none() && !installed(&path(workspace, name), versions)
    };
    if HELPERS.iter().any(is_missing) && !root.exists() {
        let packages = HELPERS.map(|(name, [_, version])| format!("{name}={version}"));
        if let Err(error) = from_conda_forge(&root, &packages.each_ref().map(String::as_str)) {
            Progress.note(&format!("built instead: {error:#}"));
        }
    }
    for (name, [version, _]) in HELPERS.into_iter().filter(is_missing) {
        let step = format!("install {name} {version}");
        Progress.step(&step, || build(&root, &format!("{name}@{version}")))?;
    }
    Ok(())
}

/// Takes minutes, and would take twice as many with optimisation. Default features, such as updates of
/// the program itself, nobody needs here.
fn build(root: &Path, package: &str) -> Result<()> {
    let mut cargo = Command::new("cargo");
    cargo.args(["install", "--locked", "--force", "--debug"]);
    cargo.args(["--no-default-features", "--root"]).arg(root);
    cargo.arg("--target-dir").arg(root.join("target"));
    output(cargo.arg(package)).map(drop)
}

/// Where a helper is.
pub(crate) fn path(workspace: &Path, name: &str) -> PathBuf {
    on_path(name).unwrap_or_else(|| workspace.join(ROOT).join("bin").join(name))
}

/// Who has one installed need not wait for another.
fn on_path(name: &str) -> Option<PathBuf> {
    let folders = env::var_os("PATH")?;
    env::split_paths(&folders)
        .map(|it| it.join(name))
        .find(|it| it.is_file())
}

/// nextest with a profile of `.config/nextest.toml`.
pub(crate) fn nextest(workspace: &Path, profile: &str) -> Command {
    let mut nextest = Command::new(path(workspace, "cargo-nextest"));
    nextest
        .current_dir(workspace)
        .args(["nextest", "run", "--workspace", "--locked"]);
    nextest.args(["--cargo-profile", "release", "--profile", profile]);
    // Who has a cache of compilations keeps it.
    if env::var_os("RUSTC_WRAPPER").is_none() {
        nextest.env("RUSTC_WRAPPER", workspace.join("xtask/rustc-for-tests"));
    }
    nextest
}

fn installed(program: &Path, versions: &[&str]) -> bool {
    let mut command = Command::new(program);
    // Both print their version alone, or behind their name and subcommand's.
    let said = output(command.args(["--version"]));
    said.is_ok_and(|said| versions.iter().any(|it| said.contains(it)))
}
