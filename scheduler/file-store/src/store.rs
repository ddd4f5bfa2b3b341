//! The store: one file, one writer thread, and concurrent readers.

use std::{
    fs::{self, DirBuilder, File},
    io,
    os::unix::fs::DirBuilderExt,
    path::Path,
    sync::Arc,
    thread,
    time::Instant,
};

use redb::{Builder, Database, ReadableTable, ReadableTableMetadata};
use tokio::{
    sync::{mpsc, oneshot, watch},
    task::spawn_blocking,
};
use trilby_proto::etcd::{TxnRequest, TxnResponse};

use crate::{
    error::{Error, OpenError},
    keys::{self, KEYS},
    request::{check, takes_space},
    shared::{METADATA, Shared},
    space::{Disk, Space},
    transaction::{LEASED, Work},
    writer::{Command, Writer},
};

const FILE: &str = "jobs.redb";
/// Version of the file format. A release that changes the format must still read the previous
/// version.
const FORMAT: i64 = 1;
/// Size of redb's page cache, in bytes. The kernel caches the remaining pages.
const CACHE_BYTES: usize = 8 * 1024 * 1024;
/// Capacity of the writer's queue, in requests. Further requests wait for a free slot.
const MAX_WAITING: usize = 1024;
/// An open job store, to be passed to [`serve`](crate::serve). Only one process can open it at a
/// time.
#[derive(Debug)]
pub struct Store {
    pub(crate) requests: Requests,
    /// Receives the storage error that stopped the writer thread.
    pub(crate) failed: oneshot::Receiver<redb::Error>,
}

/// A cloneable handle that submits requests to the store.
#[derive(Clone, Debug)]
pub(crate) struct Requests {
    pub(crate) shared: Arc<Shared>,
    commands: mpsc::Sender<Command>,
}

/// Creates the store's file if it does not exist.
///
/// The file is created under a temporary name and then renamed, because redb cannot open a file
/// whose creation was interrupted.
fn create(directory: &Path) -> io::Result<()> {
    let path = directory.join(FILE);
    let lock = File::open(directory)?;
    if path.exists() {
        return Ok(());
    }
    lock.try_lock()?;
    let new = path.with_extension("new");
    if new.exists() {
        fs::remove_file(&new)?;
    }
    let created = Builder::new().create_with_backend(Disk::open(&new, u64::MAX)?);
    created.map_err(io::Error::other)?;
    if !path.exists() {
        fs::rename(new, path)?;
    }
    lock.sync_all()
}

// === impl Store ===

impl Store {
    /// Opens the store in `directory`, and creates the directory if it is missing. New jobs are
    /// rejected once the file uses more than `quota` bytes of disk space.
    ///
    /// # Errors
    /// Fails if another process has the store open, if a newer release wrote it, or if it cannot be
    /// read or written.
    pub fn open(directory: &Path, quota: u64) -> Result<Self, OpenError> {
        let path = directory.join(FILE);
        let mut builder = DirBuilder::new();
        let created = builder.recursive(true).mode(0o700).create(directory);
        let created = created.and_then(|()| create(directory));
        let disk = created.and_then(|()| Disk::open(&path, quota));
        let disk = disk.map_err(|source| OpenError::Directory {
            path: directory.to_owned(),
            source,
        })?;
        let space = disk.space();
        let opened = Builder::new()
            .set_cache_size(CACHE_BYTES)
            .create_with_backend(disk)
            .map_err(redb::Error::from)
            .and_then(|database| Ok((initialize(&database, &space)?, database)));
        match opened {
            Ok((Ok(revision), database)) => {
                space.reserve();
                Ok(Self::start(database, space, revision))
            }
            Ok((Err(found), _)) => Err(OpenError::Newer {
                path,
                found,
                known: FORMAT,
            }),
            Err(redb::Error::DatabaseAlreadyOpen) => Err(OpenError::Locked(path)),
            Err(source) => Err(OpenError::Storage { path, source }),
        }
    }

    /// Returns a receiver whose value is true while new jobs are rejected for lack of space.
    /// Existing jobs keep running in that state.
    pub fn is_full(&self) -> watch::Receiver<bool> {
        self.requests.shared.is_full.subscribe()
    }

    fn start(database: Database, space: Arc<Space>, revision: i64) -> Self {
        let shared = Arc::new(Shared::new(database, space, revision));
        let (commands, queue) = mpsc::channel(MAX_WAITING);
        let (fail, failed) = oneshot::channel();
        let writer = Writer::new(Arc::clone(&shared), queue);
        thread::spawn(move || {
            if let Error::Storage(error) = writer.run() {
                // The receiver may already have been dropped.
                let _ = fail.send(error);
            }
        });
        Self {
            requests: Requests { shared, commands },
            failed,
        }
    }
}

/// Initializes the tables and deletes all leased keys, because leases do not survive a restart.
///
/// The inner result is `Ok` with the current revision. If the file's format is unsupported, it is
/// `Err` with the format version.
fn initialize(database: &Database, space: &Space) -> Result<Result<i64, i64>, redb::Error> {
    let writing = database.begin_write()?;
    let revision = {
        let mut numbers = writing.open_table(METADATA)?;
        let format = numbers.get("format")?.map_or(FORMAT, |entry| entry.value());
        if format > FORMAT {
            return Ok(Err(format));
        }
        // An empty etcd also starts at revision 1.
        let revision = numbers.get("revision")?.map_or(1, |entry| entry.value());
        let mut keys = writing.open_table(KEYS)?;
        let mut leased = writing.open_table(LEASED)?;
        let revision = revision + i64::from(!leased.is_empty()?);
        for entry in leased.iter()? {
            let (entry, _) = entry?;
            let (lease, key) = entry.value();
            let is_leased = keys.get(key)?.is_some_and(|found| found.value().3 == lease);
            if is_leased {
                keys.remove(key)?;
            }
        }
        leased.retain(|_, ()| false)?;
        space.record(keys::total_size(&keys)?);
        numbers.insert("format", FORMAT)?;
        numbers.insert("revision", revision)?;
        revision
    };
    writing.commit()?;
    Ok(Ok(revision))
}

// === impl Requests ===

impl Requests {
    /// Executes a transaction, and returns after it is persisted to disk.
    ///
    /// # Errors
    /// Fails if the transaction is invalid, or if the store is full or has stopped. If the store
    /// has stopped, the transaction may or may not have been persisted.
    pub(crate) async fn transact(&self, request: TxnRequest) -> Result<TxnResponse, Error> {
        check(&request)?;
        if takes_space(&request) && self.shared.space.is_full() {
            return Err(Error::NoSpace);
        }
        self.write(Work::Transact(request)).await
    }

    /// Revokes a lease and deletes its keys.
    ///
    /// # Errors
    /// Fails if the lease does not exist or the store has stopped.
    pub(crate) async fn revoke(&self, lease: i64) -> Result<TxnResponse, Error> {
        // Remove the lease first, so that no more keys can be attached to it.
        if !self.shared.leases.lock().remove(lease) {
            return Err(Error::LeaseNotFound);
        }
        self.write(Work::Revoke(lease)).await
    }

    async fn write(&self, work: Work) -> Result<TxnResponse, Error> {
        let (reply, response) = oneshot::channel();
        let sent = self.commands.send(Command { work, reply }).await;
        sent.map_err(|_| Error::Stopped)?;
        response.await.map_err(|_| Error::Stopped)?
    }

    /// Runs `read` on a thread that may block on disk I/O.
    ///
    /// # Errors
    /// Returns the error of `read`, or [`Error::Stopped`] if the blocking task panicked or was
    /// canceled.
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Shared) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let shared = Arc::clone(&self.shared);
        let done = spawn_blocking(move || read(&shared)).await;
        done.map_err(|_| Error::Stopped)?
    }

    /// Revokes all expired leases.
    pub(crate) async fn expire(&self) {
        let expired = self.shared.leases.lock().expired(Instant::now());
        for lease in expired {
            tracing::info!(lease, "lease expired");
            if let Err(error) = self.revoke(lease).await {
                tracing::warn!(%error, lease, "failed to delete keys of expired lease");
            }
        }
    }
}
