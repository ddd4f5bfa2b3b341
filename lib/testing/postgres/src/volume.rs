//! A small file system that a test can fill.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Stdio,
};

use anyhow::{Context, Result};

use crate::{DATABASE, Postgres, ROLE, programs, server::TIMEOUT};
use trilby_test_process::{Process, until};

/// Mounts the file system in a private mount namespace, which needs no root. The namespace exists
/// until the script's input closes, so the mount cannot outlive the test.
const MOUNT: &str = "mount -t tmpfs -o size=8m tmpfs $0 && mkdir $0/tables &&
    head -c 4M /dev/zero >$0/reserve && touch $0/ready && read -r _";

/// A file system with 4 MiB of free space that holds the new tables of [`DATABASE`]. The WAL stays
/// on the server's own volume.
#[derive(Debug)]
pub struct SmallVolume {
    holder: Process,
    path: PathBuf,
}

impl SmallVolume {
    /// Creates the file system, and makes it the default tablespace for new connections.
    pub fn attach(postgres: &Postgres) -> Result<Self> {
        let mount_point = postgres.file("small-volume");
        fs::create_dir(&mount_point)?;
        let mut unshare = programs::unprivileged(Path::new("unshare"), None);
        unshare.args(["--map-root-user", "--mount", "sh", "-c", MOUNT]);
        let holder = Process::spawn(unshare.arg(&mount_point).stdin(Stdio::piped()))?;
        let path = format!("/proc/{}/root{}", holder.pid(), mount_point.display());
        let mut volume = Self {
            holder,
            path: path.into(),
        };
        until("the small volume is mounted", TIMEOUT, || {
            let is_alive = volume.holder.check_alive();
            is_alive.context("failed to mount the small volume")?;
            Ok(volume.path.join("ready").exists().then_some(()))
        })?;
        let path = volume.path.display();
        postgres.sql(&format!(
            "CREATE TABLESPACE small OWNER {ROLE} LOCATION '{path}/tables'"
        ))?;
        postgres.sql(&format!(
            "ALTER DATABASE {DATABASE} SET default_tablespace = small"
        ))?;
        Ok(volume)
    }

    /// Adds 4 MiB of free space.
    pub fn enlarge(&self) -> Result<()> {
        Ok(fs::remove_file(self.path.join("reserve"))?)
    }
}
