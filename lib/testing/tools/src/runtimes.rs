//! Finds the language runtimes of the test apps and linters on the `PATH`, and checks their versions.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result, ensure};
use trilby_packaging::command::output;

const PYTHON: Runtime = Runtime {
    name: "Python",
    program: "python3",
    minimum: include_str!("../../../../.python-version").trim_ascii(),
};
const NODE: Runtime = Runtime {
    name: "Node.js",
    program: "node",
    minimum: "26",
};
const JDK: Runtime = Runtime {
    name: "JDK",
    program: "javac",
    minimum: "25",
};
const MAVEN: Runtime = Runtime {
    name: "Maven",
    program: "mvn",
    minimum: "3.10",
};

/// A program that the host must provide.
struct Runtime {
    name: &'static str,
    program: &'static str,
    /// The oldest supported version.
    minimum: &'static str,
}

/// Returns the real path of the Python interpreter, which is neither a link nor the shim of a
/// version manager. Such links are often in a home directory, which other accounts cannot read.
///
/// # Errors
/// Fails if `python3` is missing or too old.
pub fn python() -> Result<PathBuf> {
    PYTHON.executable(&["-c", "import sys; print(sys.executable)"])
}

/// Returns the real path of Node.js.
///
/// # Errors
/// Fails if `node` is missing or too old.
pub fn node() -> Result<PathBuf> {
    NODE.executable(&["--print", "process.execPath"])
}

/// Returns a command that runs npm.
///
/// # Errors
/// Fails if `node` is missing or too old.
pub fn npm() -> Result<Command> {
    NODE.check()?;
    Ok(Command::new("npm"))
}

/// Checks the JDK and Maven. Callers then run `java`, `jlink` and `mvn` from the `PATH`.
///
/// # Errors
/// Fails if `javac` or `mvn` is missing or too old.
pub fn check_java() -> Result<()> {
    JDK.check()?;
    MAVEN.check()
}

/// Checks that every account can run `program`, which must be a real path.
///
/// # Errors
/// Fails if the program or one of its parent directories is private.
pub fn check_public(program: &Path) -> Result<()> {
    for path in program.ancestors() {
        ensure!(
            fs::metadata(path)?.permissions().mode() & 0o001 != 0,
            "other accounts cannot run {}: install it outside {}",
            program.display(),
            path.display()
        );
    }
    Ok(())
}

/// Returns the numbers of the first version in `text`, or no numbers if it has no version.
fn version(text: &str) -> Vec<u32> {
    let mut words = text.split_whitespace();
    let word = words.find(|word| word.contains(|symbol: char| symbol.is_ascii_digit()));
    let word = word.unwrap_or_default().trim_start_matches('v');
    word.split(|symbol: char| !symbol.is_ascii_digit())
        .map_while(|number| number.parse().ok())
        .collect()
}

// === impl Runtime ===

impl Runtime {
    /// Returns the real path of the file that the program prints when it runs with `args`.
    fn executable(&self, args: &[&str]) -> Result<PathBuf> {
        self.check()?;
        let printed = output(Command::new(self.program).args(args))?;
        let path = printed.trim();
        fs::canonicalize(path).with_context(|| format!("failed to resolve {path}"))
    }

    fn check(&self) -> Result<()> {
        let printed = output(Command::new(self.program).arg("--version"));
        self.check_version(&printed.with_context(|| self.requirement())?)
    }

    fn check_version(&self, printed: &str) -> Result<()> {
        ensure!(
            version(printed) >= version(self.minimum),
            "{}: found {}",
            self.requirement(),
            printed.lines().next().unwrap_or("no version")
        );
        Ok(())
    }

    fn requirement(&self) -> String {
        format!(
            "failed to find {} {} or newer as `{}` on the PATH",
            self.name, self.minimum, self.program
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_required_and_newer_versions() {
        PYTHON.check_version("Python 3.15.0rc2\n").unwrap();
        NODE.check_version("v27.1.0\n").unwrap();
        JDK.check_version("javac 25\n").unwrap();
        MAVEN.check_version("Apache Maven 3.10.3 (42)\n").unwrap();
    }

    #[test]
    fn rejects_older_and_unknown_versions() {
        PYTHON.check_version("Python 3.9.18\n").unwrap_err();
        JDK.check_version("").unwrap_err();
        MAVEN.check_version("Apache Maven 3.9.16\n").unwrap_err();
        assert_eq!(
            NODE.check_version("v20.20.2\n").unwrap_err().to_string(),
            "failed to find Node.js 26 or newer as `node` on the PATH: found v20.20.2"
        );
    }

    #[test]
    fn names_required_version_of_missing_program() {
        let missing = Runtime {
            program: "/nonexistent/node",
            ..NODE
        };
        let error = missing.check().unwrap_err().to_string();
        assert!(error.contains("Node.js 26 or newer"), "{error}");
    }

    #[test]
    fn rejects_program_in_private_directory() {
        let home = tempfile::tempdir().unwrap();
        let program = home.path().join("python3");
        fs::write(&program, "").unwrap();
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
        fs::set_permissions(home.path(), fs::Permissions::from_mode(0o700)).unwrap();
        check_public(&program).unwrap_err();
        check_public(Path::new("/usr/bin/env")).unwrap();
    }
}
