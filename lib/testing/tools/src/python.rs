//! Installs the Python packages that test apps need.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Result;
use trilby_packaging::{command::output, progress::Progress};

use crate::runtimes;

/// Creates the virtual environment `.cache/venvs/NAME` with the packages of a requirements file,
/// unless it is up to date. Returns the path of its interpreter.
///
/// # Errors
/// Fails if Python is missing or too old, or if a package cannot be installed.
pub fn ensure(workspace: &Path, name: &str, requirements: &str) -> Result<PathBuf> {
    let folder = workspace.join(".cache/venvs").join(name);
    let python = folder.join("bin/python");
    let requirements = workspace.join(requirements);
    let installed = folder.join("requirements.txt");
    let interpreter = runtimes::python()?;
    // An environment works only with the interpreter that created it.
    let packages = fs::read_to_string(&requirements)?;
    let wanted = format!("# {}\n{packages}", interpreter.display());
    if fs::read_to_string(&installed).is_ok_and(|found| found == wanted) {
        return Ok(python);
    }
    Progress.step(&format!("install the Python packages of {name}"), || {
        output(
            Command::new(&interpreter)
                .args(["-m", "venv", "--clear"])
                .arg(&folder),
        )?;
        let mut pip = Command::new(&python);
        output(
            pip.args(["-m", "pip", "install", "--requirement"])
                .arg(&requirements),
        )
    })?;
    fs::write(installed, wanted)?;
    Ok(python)
}
