//! Installs and runs the programs of PostgreSQL and PgBouncer.

use std::{
    env,
    fs::{self, File},
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result, ensure};
use trilby_packaging::{command::output, progress::Progress};

use trilby_test_tools::{services, with_dependencies_from_conda_forge};

/// The environment variable that selects a version of PostgreSQL on conda-forge, such as `13.23`.
/// Without it, tests use Debian's PostgreSQL.
pub const VERSION_VARIABLE: &str = "TRILBY_POSTGRES_VERSION";
/// The directory for the versions from conda-forge. It is not in the workspace, which the servers'
/// account may be unable to enter.
const CONDA_VERSIONS: &str = "/var/cache/trilby-tests/postgresql";
/// The directory that has a subdirectory for each installed major version.
const VERSIONS: &str = "/usr/lib/postgresql";
pub(crate) const PGBOUNCER: &str = "/usr/sbin/pgbouncer";
/// The account that Debian's packages create. The servers refuse to run as root.
const ACCOUNT: &str = "postgres";

/// Installs the packages if they are missing, and returns the directory of PostgreSQL's programs.
///
/// # Errors
/// Fails if a package cannot be installed.
pub fn ensure(workspace: &Path) -> Result<PathBuf> {
    // Tests start concurrently, and must not use the files of an unfinished installation.
    let cache = workspace.join(".cache");
    fs::create_dir_all(&cache)?;
    let lock = File::create(cache.join("postgres.lock"))?;
    lock.lock()?;
    services::install_disabled(("/usr/share/doc/postgresql", "postgresql"), Progress)?;
    services::install_disabled((PGBOUNCER, "pgbouncer"), Progress)?;
    if let Ok(version) = env::var(VERSION_VARIABLE) {
        return ensure_version(&version);
    }
    newest_server().with_context(|| format!("failed to find a PostgreSQL server in {VERSIONS}"))
}

/// Fails if a running server reports another version than the selected one.
pub(crate) fn check_version(reported: &str) -> Result<()> {
    if let Ok(selected) = env::var(VERSION_VARIABLE) {
        ensure!(
            reported == selected,
            "the server is PostgreSQL {reported}, but {VERSION_VARIABLE} is {selected}"
        );
    }
    Ok(())
}

/// Installs a version from conda-forge if it is missing, and returns the directory of its programs.
///
/// # Errors
/// Fails if micromamba is missing or the package cannot be downloaded.
pub fn ensure_version(version: &str) -> Result<PathBuf> {
    let prefix = Path::new(CONDA_VERSIONS).join(version);
    let marker = prefix.join("installed");
    if !marker.exists() {
        Progress.step(&format!("install PostgreSQL {version}"), || {
            with_dependencies_from_conda_forge(&prefix, &format!("postgresql={version}"))
        })?;
        fs::write(marker, "")?;
    }
    Ok(prefix.join("bin"))
}

fn newest_server() -> Option<PathBuf> {
    let entries = fs::read_dir(VERSIONS).ok()?.flatten();
    let versions = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    let programs = |version: &u32| Path::new(VERSIONS).join(format!("{version}/bin"));
    let servers = versions.filter(|version| programs(version).join("postgres").exists());
    servers.max().as_ref().map(programs)
}

/// Returns a command that runs `program` without privileges, optionally in a network namespace.
pub(crate) fn unprivileged(program: &Path, namespace: Option<&str>) -> Command {
    let mut command = Command::new("env");
    if let Some(namespace) = namespace {
        command.args(["ip", "netns", "exec", namespace]);
    }
    if is_root() {
        command.args(["setpriv", "--clear-groups"]);
        command.args(["--reuid", ACCOUNT, "--regid", ACCOUNT]);
    }
    command.arg(program).current_dir("/");
    command
}

/// Makes the account of [`unprivileged`] the owner of a file or a directory tree.
pub(crate) fn hand_over(path: &Path) -> Result<()> {
    if is_root() {
        output(Command::new("chown").args(["-R", ACCOUNT]).arg(path))?;
    }
    Ok(())
}

fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}
