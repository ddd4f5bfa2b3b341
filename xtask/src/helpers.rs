//! Cargo's helpers, installed into the ignored cache so that a fresh machine needs none.

use std::{
    env,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Result;
use cluster::{Progress, output};

/// Names and versions.
const HELPERS: [(&str, &str); 2] = [("cargo-nextest", "0.9.151"), ("cargo-deny", "0.20.2")];

/// Installs what is missing or of another version. From nothing that takes minutes, and would take
/// twice as many if they were optimised. Their default features, such as updates of
/// themselves, nobody needs here.
pub(crate) fn ensure(workspace: &Path) -> Result<()> {
    for (name, version) in HELPERS {
        if on_path(name).is_some() || installed(&path(workspace, name), version) {
            continue;
        }
        Progress.step(&format!("install {name} {version}"), || {
            let root = workspace.join(".cache/cargo");
            let mut cargo = Command::new("cargo");
            cargo
                .args(["install", "--locked", "--force", "--debug"])
                .args(["--no-default-features", "--root"])
                .arg(&root);
            cargo
                .arg("--target-dir")
                .arg(root.join("target"))
                .arg(format!("{name}@{version}"));
            output(&mut cargo).map(drop)
        })?;
    }
    Ok(())
}

/// Where a helper is.
pub(crate) fn path(workspace: &Path, name: &str) -> PathBuf {
    on_path(name).unwrap_or_else(|| workspace.join(".cache/cargo/bin").join(name))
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

fn installed(program: &Path, version: &str) -> bool {
    let mut command = Command::new(program);
    // Both print their version alone, or behind their name and subcommand's.
    let said = output(command.args(["--version"]));
    said.is_ok_and(|said| said.contains(version))
}
