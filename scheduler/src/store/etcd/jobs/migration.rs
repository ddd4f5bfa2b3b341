//! Migrates jobs from the in-process store of a single-replica scheduler to etcd.

use std::{
    fs,
    future::pending,
    io,
    path::{Path, PathBuf},
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use anyhow::Result;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use tokio::time::{sleep, timeout};
use tonic::Status;
use trilby_runtime::chain;
use trilby_scheduler_core::StoredJob;

use super::{keys::job_key, read, restore::creation};
use crate::store::{
    etcd::{
        client::{Client, Lease, request::delete},
        server::{data_dir::STORE, with_store},
    },
    interface::exported,
};

/// Number of jobs migrated concurrently. If the process crashes, up to this many jobs may be
/// delivered twice.
const CONCURRENCY: usize = 64;
const PAGE_KEYS: usize = 1000;
const RETRY_INTERVAL: Duration = Duration::from_mins(1);
/// Prefix of the keys that announce running migrations. While a replica moves jobs, it keeps one
/// such key in etcd, attached to a lease.
const ANNOUNCEMENTS: &str = "trilby/migration/";
/// Maximum time that a delete request waits for a migration to finish.
const DELETE_TIMEOUT: Duration = Duration::from_secs(20);
/// Interval at which a waiting delete request checks whether the migration has finished.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Runs this replica's job migration, and tracks the migrations of other replicas. Clones share
/// their state.
#[derive(Clone, Debug)]
pub(crate) struct Migration {
    etcd: Client,
    /// True until this replica's first migration attempt has finished. The flag covers the period
    /// before the replica has announced the migration in etcd.
    is_pending: Arc<AtomicBool>,
}

// === impl Migration ===

impl Migration {
    pub(crate) fn new(etcd: Client) -> Self {
        let is_pending = Arc::new(AtomicBool::new(true));
        Self { etcd, is_pending }
    }

    /// Migrates the jobs of all in-process stores under `root`, and then removes those stores.
    /// `root` is the former `--etcd-data-dir`. Retries until the migration succeeds.
    pub(crate) async fn run(self, root: PathBuf) -> ! {
        loop {
            let moved = move_stores(&root, &self.etcd).await;
            // A file that cannot be read must not block deletes forever.
            self.is_pending.store(false, Ordering::Relaxed);
            let Err(error) = moved else {
                pending::<!>().await
            };
            let error = chain(&*error);
            let path = root.display().to_string();
            tracing::error!(
                error,
                path,
                "failed to migrate jobs to etcd; retrying, and the jobs are not delivered until \
                 then"
            );
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Waits until no replica is migrating jobs. Deletes must wait, because a running migration
    /// would restore the deleted job.
    ///
    /// # Errors
    /// Returns `UNAVAILABLE` if the migration does not finish within [`DELETE_TIMEOUT`].
    pub(super) async fn finished(&self) -> Result<(), Status> {
        let finished = timeout(DELETE_TIMEOUT, async {
            while self.is_pending.load(Ordering::Relaxed)
                || !self.etcd.snapshot(ANNOUNCEMENTS).await?.0.is_empty()
            {
                sleep(POLL_INTERVAL).await;
            }
            Ok(())
        });
        let message = "jobs cannot be deleted while they are being migrated to etcd; retry later";
        finished.await.map_err(|_| Status::unavailable(message))?
    }
}

/// Migrates every store under `root`. That directory has one subdirectory for each scheduler ID
/// that was used.
async fn move_stores(root: &Path, etcd: &Client) -> Result<()> {
    let replicas = match fs::read_dir(root) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        found => found?,
    };
    for replica in replicas {
        let directory = replica?.path().join(STORE);
        if directory.exists() {
            move_store(&directory, etcd).await?;
            fs::remove_dir_all(&directory)?;
            tracing::info!(from = %directory.display(), "migrated all jobs to etcd");
        }
    }
    Ok(())
}

async fn move_store(directory: &Path, etcd: &Client) -> Result<()> {
    let moved = Lease::scope(etcd, |lease| async move {
        let announcement = format!("{ANNOUNCEMENTS}{lease}");
        etcd.create(announcement, Bytes::new(), lease).await?;
        let moved = with_store(
            directory,
            |source| async move { move_jobs(&source, etcd).await },
        );
        Ok(moved.await??)
    });
    moved.await?
}

async fn move_jobs(source: &Client, etcd: &Client) -> Result<(), Status> {
    let mut pages = pin!(read::with_progress(source.clone(), "", PAGE_KEYS));
    while let Some(page) = pages.try_next().await? {
        let jobs = stream::iter(page).map(Ok);
        jobs.try_for_each_concurrent(CONCURRENCY, |job| move_job(job, source, etcd))
            .await?;
    }
    Ok(())
}

/// Moves a job and its counter to etcd. If the app has already scheduled a job with the same name
/// in etcd, the job in etcd is kept.
async fn move_job(job: StoredJob, source: &Client, etcd: &Client) -> Result<(), Status> {
    let key = job_key(&job.name);
    etcd.transact(creation(exported(job))).await?;
    source.apply(vec![delete(key)]).await
}
