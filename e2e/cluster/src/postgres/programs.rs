//! Installs and runs the programs of Debian's PostgreSQL and PgBouncer packages.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result};
use trilby_packaging::{command::output, progress::Progress};

use crate::services;

/// The directory that has a subdirectory for each installed major version.
const VERSIONS: &str = "/usr/lib/postgresql";
pub(super) const PGBOUNCER: &str = "/usr/sbin/pgbouncer";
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
    newest_server().with_context(|| format!("failed to find a PostgreSQL server in {VERSIONS}"))
}

fn newest_server() -> Option<PathBuf> {
    let entries = fs::read_dir(VERSIONS).ok()?.flatten();
    let versions = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    let programs = |version: &u32| Path::new(VERSIONS).join(format!("{version}/bin"));
    let servers = versions.filter(|version| programs(version).join("postgres").exists());
    servers.max().as_ref().map(programs)
}

/// Returns a command that runs `program` without privileges, optionally in a network namespace.
pub(super) fn unprivileged(program: &Path, namespace: Option<&str>) -> Command {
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
pub(super) fn hand_over(path: &Path) -> Result<()> {
    if is_root() {
        output(Command::new("chown").args(["-R", ACCOUNT]).arg(path))?;
    }
    Ok(())
}

fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}
