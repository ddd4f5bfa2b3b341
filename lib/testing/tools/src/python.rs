//! Installs the Python packages that test apps need.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Result;
use trilby_packaging::{command::output, debian, progress::Progress};

/// The interpreter on the `PATH` may be in a home directory, where other accounts cannot run it.
const DEBIAN_PYTHON: &str = "/usr/bin/python3";

/// Creates the virtual environment `.cache/venvs/NAME` with the packages of a requirements file,
/// unless it is up to date. Returns the path of its interpreter.
///
/// # Errors
/// Fails if Python or a package cannot be installed.
pub fn ensure(workspace: &Path, name: &str, requirements: &str) -> Result<PathBuf> {
    let folder = workspace.join(".cache/venvs").join(name);
    let python = folder.join("bin/python");
    let requirements = workspace.join(requirements);
    let installed = folder.join("requirements.txt");
    if fs::read(&installed).ok() == Some(fs::read(&requirements)?) {
        return Ok(python);
    }
    debian::ensure(&[("/usr/share/doc/python3-venv", "python3-venv")], Progress)?;
    Progress.step(&format!("install the Python packages of {name}"), || {
        output(
            Command::new(DEBIAN_PYTHON)
                .args(["-m", "venv", "--clear"])
                .arg(&folder),
        )?;
        let mut pip = Command::new(&python);
        output(
            pip.args(["-m", "pip", "install", "--requirement"])
                .arg(&requirements),
        )
    })?;
    fs::copy(requirements, installed)?;
    Ok(python)
}
