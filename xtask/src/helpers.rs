//! Automatically installs the tools that the checks need. The tools go into the git-ignored
//! `.cache` directory.

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
    thread,
};

use anyhow::{Context, Result, anyhow, bail};
use trilby_test_process::output;
use trilby_test_tools::{Progress, from_conda_forge, go_command, runtimes};

/// A tool at a pinned version.
pub(crate) struct Helper {
    /// Name of the executable, and of its conda-forge package.
    name: &'static str,
    /// Version of the tool on conda-forge, the preferred source because installation takes only
    /// seconds. `None` if the conda-forge package depends on anything other than system libraries.
    conda_forge: Option<&'static str>,
    /// The package to install if conda-forge cannot be used.
    fallback: Package,
}

/// A package and its version, in the syntax of its package manager.
enum Package {
    Cargo(&'static str),
    Go(&'static str),
    Npm(&'static str),
}

pub(crate) const NEXTEST: Helper =
    Helper::of_crate("cargo-nextest", "0.9.132", "cargo-nextest@0.9.151");
pub(crate) const DENY: Helper = Helper::of_crate("cargo-deny", "0.19.0", "cargo-deny@0.20.2");
pub(crate) const MDBOOK: Helper = Helper::of_crate("mdbook", "0.5.2", "mdbook@0.5.2");
pub(crate) const MERMAID: Helper =
    Helper::of_crate("mdbook-mermaid", "0.17.0", "mdbook-mermaid@0.17.0");
pub(crate) const TYPOS: Helper = Helper::of_crate("typos", "1.47.0", "typos-cli@1.47.0");
pub(crate) const LYCHEE: Helper = Helper::of_crate("lychee", "0.23.0", "lychee@0.23.0");
pub(crate) const ACTIONLINT: Helper = Helper {
    name: "actionlint",
    conda_forge: Some("1.7.12"),
    fallback: Package::Go("github.com/rhysd/actionlint/cmd/actionlint@v1.7.12"),
};
pub(crate) const COSIGN: Helper = Helper {
    name: "cosign",
    conda_forge: Some("3.0.4"),
    fallback: Package::Go("github.com/sigstore/cosign/v3/cmd/cosign@v3.1.1"),
};
pub(crate) const MARKDOWNLINT: Helper = Helper {
    name: "markdownlint-cli2",
    conda_forge: None,
    // The latest version rejects the style of the tables, and lines that end just after column 100.
    fallback: Package::Npm("markdownlint-cli2@0.17.2"),
};

// === impl Helper ===

impl Helper {
    const fn of_crate(
        name: &'static str,
        conda_forge: &'static str,
        package: &'static str,
    ) -> Self {
        Self {
            name,
            conda_forge: Some(conda_forge),
            fallback: Package::Cargo(package),
        }
    }

    /// Returns a command that runs the tool in the workspace.
    pub(crate) fn command(&self, workspace: &Path) -> Result<Command> {
        let mut command = Command::new(self.path(workspace)?);
        command.current_dir(workspace);
        Ok(command)
    }

    /// Returns the path of the tool, and installs it if necessary. A tool on `PATH` is preferred.
    pub(crate) fn path(&self, workspace: &Path) -> Result<PathBuf> {
        if let Some(program) = on_path(self.name) {
            return Ok(program);
        }
        let name = format!("{}-{}", self.name, self.fallback.version());
        let root = workspace.join(".cache/helpers").join(&name);
        let program = root.join("bin").join(self.name);
        if !program.is_file() {
            Progress.step(&format!("install {}", self.name), || {
                self.install(workspace, &root)
            })?;
        }
        Ok(program)
    }

    fn install(&self, workspace: &Path, root: &Path) -> Result<()> {
        if let Some(version) = self.conda_forge {
            match from_conda_forge(root, &[&format!("{}={version}", self.name)]) {
                Ok(()) => return Ok(()),
                Err(error) => Progress.note(&format!(
                    "download failed, building from source instead: {error:#}"
                )),
            }
        }
        fs::create_dir_all(root)?;
        output(&mut self.fallback.installer(workspace, root)?).map(drop)
    }
}

// === impl Package ===

impl Package {
    fn version(&self) -> &'static str {
        let (Self::Cargo(package) | Self::Go(package) | Self::Npm(package)) = self;
        package.rsplit('@').next().unwrap_or_default()
    }

    /// Returns the command that installs the executable into `root/bin`.
    fn installer(&self, workspace: &Path, root: &Path) -> Result<Command> {
        let mut command;
        match self {
            // A debug build takes minutes, and optimization would double that.
            Self::Cargo(package) => {
                command = Command::new("cargo");
                command.args(["install", "--locked", "--force", "--debug", package]);
                command.arg("--root").arg(root);
            }
            Self::Go(package) => {
                command = go_command(workspace)?;
                // The package may need a newer toolchain than the pinned one.
                command.env("GOTOOLCHAIN", "auto");
                command
                    .args(["install", package])
                    .env("GOBIN", root.join("bin"));
            }
            Self::Npm(package) => command = npm_installer(root, &[package])?,
        }
        Ok(command)
    }
}

/// Returns the command that installs npm packages into `root`.
pub(crate) fn npm_installer(root: &Path, packages: &[&str]) -> Result<Command> {
    let mut npm = runtimes::npm()?;
    npm.args(["install", "--global", "--ignore-scripts", "--no-audit"]);
    npm.args(packages).arg("--prefix").arg(root);
    Ok(npm)
}

pub(crate) fn on_path(name: &str) -> Option<PathBuf> {
    let folders = env::var_os("PATH")?;
    env::split_paths(&folders)
        .map(|folder| folder.join(name))
        .find(|file| file.is_file())
}

/// Runs a command and lets it write directly to this process's stdout and stderr. If the command
/// fails, the error includes `remedy`.
pub(crate) fn run_command(command: &mut Command, remedy: &'static str) -> Result<()> {
    let program = command.get_program().to_string_lossy().into_owned();
    let status = command
        .status()
        .with_context(|| format!("failed to start {program}"))?;
    if status.success() {
        Ok(())
    } else {
        bail!("{program} failed ({status}): {remedy}")
    }
}

/// Runs two tasks concurrently. One task can then use the CPU while the other waits for the
/// network.
pub(crate) fn concurrently<T>(
    one: impl FnOnce() -> Result<T>,
    other: impl FnOnce() -> Result<()> + Send,
) -> Result<T> {
    thread::scope(|scope| {
        let other = scope.spawn(other);
        let done = one();
        let other = other.join().map_err(|_| anyhow!("a thread panicked"))?;
        other.and(done)
    })
}
