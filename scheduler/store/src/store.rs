//! The store: one file, one thread that writes to it, and readers beside that.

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
    handle::Handle,
    keys::{self, KEYS},
    request::{check, takes_space},
    shared::{NUMBERS, Shared},
    space::{Disk, Space},
    transaction::{LEASED, Work},
    writer::{Command, Writer},
};

const FILE: &str = "jobs.redb";
/// Of the file's layout. A release that changes it reads the one before, too.
const FORMAT: i64 = 1;
/// Pages that are kept in memory; the kernel keeps the others.
const CACHE: usize = 8 * 1024 * 1024;
/// Requests that wait to be written; more wait to get there.
const MAX_WAITING: usize = 1024;
/// Jobs in a file, for [`serve`](crate::serve). One process can have it open.
#[derive(Debug)]
pub struct Store {
    pub(crate) requests: Requests,
    /// What ended the writer.
    pub(crate) failed: oneshot::Receiver<redb::Error>,
}

/// The way to the store for one or many.
#[derive(Clone, Debug)]
pub(crate) struct Requests {
    pub(crate) shared: Arc<Shared>,
    commands: mpsc::Sender<Command>,
}

/// Makes the file unless it is there, under another name at first: redb can't open one whose making
/// was interrupted.
fn create(directory: &Path) -> io::Result<()> {
    let (path, lock) = (directory.join(FILE), File::open(directory)?);
    if path.exists() {
        return Ok(());
    }
    lock.try_lock()?;
    let new = path.with_extension("new");
    if new.exists() {
        fs::remove_file(&new)?;
    }
    let made = Builder::new().create_with_backend(Disk::open(&new, u64::MAX)?);
    made.map_err(io::Error::other)?;
    if !path.exists() {
        fs::rename(new, path)?;
    }
    lock.sync_all()
}

// === impl Store ===

impl Store {
    /// Opens the store in this directory, which is made if it is missing. No new jobs are taken once its
    /// file takes more than `quota` bytes of the disk.
    ///
    /// # Errors
    /// If another process has it open, a newer release has written it, or it can't be read or written.
    pub fn open(directory: &Path, quota: u64) -> Result<Self, OpenError> {
        let path = directory.join(FILE);
        let mut builder = DirBuilder::new();
        let made = builder.recursive(true).mode(0o700).create(directory);
        let made = made.and_then(|()| create(directory));
        let disk = made.and_then(|()| Disk::open(&path, quota));
        let disk = disk.map_err(|source| OpenError::Directory {
            path: directory.to_owned(),
            source,
        })?;
        let space = disk.space();
        let opened = Builder::new()
            .set_cache_size(CACHE)
            .create_with_backend(disk)
            .map_err(redb::Error::from)
            .and_then(|database| Ok((begin(&database, &space)?, database)));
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

    /// Whether new jobs are refused because there is no space for them. What is stored goes on.
    pub fn is_full(&self) -> watch::Receiver<bool> {
        self.requests.shared.is_full.subscribe()
    }

    /// Returns a handle for clients in this process. It works until [`serve`](crate::serve) returns.
    pub fn handle(&self) -> Handle {
        Handle(self.requests.clone())
    }

    fn start(database: Database, space: Arc<Space>, revision: i64) -> Self {
        let shared = Arc::new(Shared::new(database, space, revision));
        let (commands, queue) = mpsc::channel(MAX_WAITING);
        let (fail, failed) = oneshot::channel();
        let writer = Writer::new(Arc::clone(&shared), queue);
        thread::spawn(move || {
            if let Error::Storage(error) = writer.run() {
                // Nobody may wait for it any more.
                let _ = fail.send(error);
            }
        });
        Self {
            requests: Requests { shared, commands },
            failed,
        }
    }
}

/// The revision from which it goes on, or the format if that is unknown. Nobody can have a lease yet, so
/// keys that went with one go now.
fn begin(database: &Database, space: &Space) -> Result<Result<i64, i64>, redb::Error> {
    let writing = database.begin_write()?;
    let revision = {
        let mut numbers = writing.open_table(NUMBERS)?;
        let format = numbers.get("format")?.map_or(FORMAT, |it| it.value());
        if format > FORMAT {
            return Ok(Err(format));
        }
        // As in an etcd without any key.
        let revision = numbers.get("revision")?.map_or(1, |it| it.value());
        let (mut keys, mut leased) = (writing.open_table(KEYS)?, writing.open_table(LEASED)?);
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
    /// Does what is asked, and returns once it is stored.
    ///
    /// # Errors
    /// If it is refused, or the store has ended; then it may be stored or not.
    pub(crate) async fn transact(&self, request: TxnRequest) -> Result<TxnResponse, Error> {
        check(&request)?;
        if takes_space(&request) && self.shared.space.is_full() {
            return Err(Error::NoSpace);
        }
        self.write(Work::Transact(request)).await
    }

    /// Ends a lease, and deletes its keys.
    ///
    /// # Errors
    /// If there is none, or the store has ended.
    pub(crate) async fn revoke(&self, lease: i64) -> Result<TxnResponse, Error> {
        // First, so that no more keys go with it.
        if !self.shared.leases.lock().remove(lease) {
            return Err(Error::LeaseNotFound);
        }
        self.write(Work::Revoke(lease)).await
    }

    async fn write(&self, work: Work) -> Result<TxnResponse, Error> {
        let (reply, answer) = oneshot::channel();
        let sent = self.commands.send(Command { work, reply }).await;
        sent.map_err(|_| Error::Stopped)?;
        answer.await.map_err(|_| Error::Stopped)?
    }

    /// Does what waits for the disk.
    ///
    /// # Errors
    /// As it says, or if the store has ended.
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Shared) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let shared = Arc::clone(&self.shared);
        let done = spawn_blocking(move || read(&shared)).await;
        done.map_err(|_| Error::Stopped)?
    }

    /// Ends the leases that nobody has kept.
    pub(crate) async fn expire(&self) {
        let expired = self.shared.leases.lock().expired(Instant::now());
        for lease in expired {
            tracing::info!(lease, "a lease has ended");
            if let Err(error) = self.revoke(lease).await {
                tracing::warn!(%error, lease, "the keys of a lease are still there");
            }
        }
    }
}
