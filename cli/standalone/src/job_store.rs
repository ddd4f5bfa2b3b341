//! The settings of `trilby server` that choose the scheduler's job store.

use std::path::{Path, PathBuf};

use anyhow::{Result, bail};
use clap::Args;

use crate::private;

/// Settings for storing jobs in PostgreSQL instead of the data directory.
#[derive(Args, Debug, Default)]
pub(crate) struct JobStore {
    /// Store jobs in the PostgreSQL database whose URL is in this file
    #[arg(long)]
    pub(crate) postgres_url_file: Option<PathBuf>,
    /// Verify the PostgreSQL server with the CA certificate in this file [default: the system's CAs]
    #[arg(long)]
    pub(crate) postgres_ca_file: Option<PathBuf>,
    /// Use a database that lacks acknowledged jobs; the error that refuses the database names the
    /// number
    #[arg(long, value_name = "NUMBER")]
    pub(crate) postgres_accept_data_loss: Option<u64>,
    /// Accept and fire no jobs, so that they can be moved to another job store
    #[arg(long)]
    pub(crate) scheduler_paused: bool,
}

// === impl JobStore ===

impl JobStore {
    pub(crate) fn is_postgres(&self) -> bool {
        self.postgres_url_file.is_some()
    }

    /// Checks the settings against the traces of earlier runs in the data directory.
    ///
    /// # Errors
    /// Fails if the settings would strand jobs in another store, or start a second control plane.
    pub(crate) fn check(&self, data: &Path, has_peers: bool) -> Result<()> {
        if self.postgres_ca_file.is_some() && !self.is_postgres() {
            bail!("postgres-ca-file is set without a database; set postgres-url-file too");
        }
        if !has_peers && let Some(trace) = existing([etcd_data(data), peers_marker(data)]) {
            bail!(
                "this host was part of a multi-host control plane, and running it without peers \
                 would start a second control plane; set `peers` again, or remove {} and any jobs \
                 in it",
                trace.display()
            );
        }
        let other_store = if self.is_postgres() {
            existing([jobs(data), etcd_data(data)])
        } else {
            existing([postgres_marker(data)])
        };
        if let Some(trace) = other_store
            && !self.scheduler_paused
        {
            bail!(
                "a change of postgres-url-file would switch the job store, which does not move the \
                 jobs; undo the change, or move the jobs if you need them and then remove {}; see \
                 docs/guides/server-jobs.md",
                trace.display()
            );
        }
        Ok(())
    }

    /// Leaves the traces for [`Self::check`]. The other stores leave their directories instead.
    ///
    /// # Errors
    /// Fails if the data directory cannot be written.
    pub(crate) fn record(&self, data: &Path, has_peers: bool) -> Result<()> {
        if self.is_postgres() {
            if !postgres_marker(data).exists() {
                private::write(&postgres_marker(data), b"")?;
            }
            if has_peers {
                private::write(&peers_marker(data), b"")?;
            }
        }
        Ok(())
    }
}

/// Returns the directory in which a single-host control plane stores jobs.
pub(crate) fn jobs(data: &Path) -> PathBuf {
    data.join("jobs")
}

/// Returns the data directory of this host's etcd member in a multi-host control plane.
pub(crate) fn etcd_data(data: &Path) -> PathBuf {
    data.join("etcd")
}

/// Returns the file in which the scheduler records its newest write to PostgreSQL.
pub(crate) fn postgres_marker(data: &Path) -> PathBuf {
    data.join("uses-postgres")
}

fn peers_marker(data: &Path) -> PathBuf {
    data.join("has-peers")
}

fn existing(paths: impl IntoIterator<Item = PathBuf>) -> Option<PathBuf> {
    paths.into_iter().find(|path| path.exists())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use rstest::rstest;

    use super::*;

    fn postgres() -> JobStore {
        JobStore {
            postgres_url_file: Some("url".into()),
            ..JobStore::default()
        }
    }

    #[rstest]
    #[case::from_one_host("jobs", postgres())]
    #[case::from_etcd("etcd", postgres())]
    #[case::from_postgres("uses-postgres", JobStore::default())]
    fn another_store_must_be_removed_unless_paused(#[case] trace: &str, #[case] store: JobStore) {
        let data = tempfile::tempdir().unwrap();
        store.check(data.path(), true).unwrap();
        fs::create_dir(data.path().join(trace)).unwrap();
        let error = store.check(data.path(), true).unwrap_err().to_string();
        assert!(error.contains(&format!("/{trace}; see")), "{error}");
        let paused = JobStore {
            scheduler_paused: true,
            ..store
        };
        paused.check(data.path(), true).unwrap();
    }

    #[test]
    fn a_restart_keeps_the_watermark() {
        let data = tempfile::tempdir().unwrap();
        fs::write(postgres_marker(data.path()), "watermark").unwrap();
        postgres().record(data.path(), false).unwrap();
        assert_eq!(
            fs::read(postgres_marker(data.path())).unwrap(),
            b"watermark"
        );
    }

    #[test]
    fn a_host_with_postgres_cannot_drop_its_peers() {
        let data = tempfile::tempdir().unwrap();
        postgres().record(data.path(), true).unwrap();
        postgres().check(data.path(), true).unwrap();
        let error = postgres().check(data.path(), false).unwrap_err();
        assert!(error.to_string().contains("second control plane"));
    }
}
