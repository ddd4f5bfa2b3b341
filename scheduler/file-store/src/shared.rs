//! The open database and the other state that the writer and the readers share.

use std::{collections::BTreeMap, mem, sync::Arc};

use parking_lot::{MappedRwLockReadGuard, Mutex, RwLock, RwLockReadGuard};
use redb::{CompactionMode, Database, ReadableDatabase, ReadableTable, TableDefinition};
use tokio::sync::watch;
use trilby_proto::etcd::{RangeRequest, RangeResponse, ResponseHeader};

use crate::{
    error::Error,
    header::header,
    history::History,
    keys::{self, KEYS},
    leases::Leases,
    space::Space,
};

/// Table of store metadata: `format` (the file format version) and `revision` (the latest
/// revision).
pub(crate) const METADATA: TableDefinition<&str, i64> = TableDefinition::new("numbers");

/// The state that the writer thread and the readers share.
#[derive(Debug)]
pub(crate) struct Shared {
    /// The database, or `None` after the store is closed.
    database: RwLock<Option<Database>>,
    pub(crate) space: Arc<Space>,
    pub(crate) history: Mutex<History>,
    pub(crate) leases: Mutex<Leases>,
    /// The latest committed revision.
    pub(crate) revision: watch::Sender<i64>,
    pub(crate) is_full: watch::Sender<bool>,
}

// === impl Shared ===

impl Shared {
    pub(crate) fn new(database: Database, space: Arc<Space>, revision: i64) -> Self {
        Self {
            database: RwLock::new(Some(database)),
            is_full: watch::Sender::new(space.is_full()),
            space,
            history: Mutex::new(History::after(revision)),
            leases: Mutex::default(),
            revision: watch::Sender::new(revision),
        }
    }

    /// Reads a range of keys. Blocks on disk I/O.
    ///
    /// # Errors
    /// Fails if the revision is compacted or in the future, the sort order is unsupported, the
    /// store is closed, or the file cannot be read.
    pub(crate) fn range(&self, request: &RangeRequest) -> Result<RangeResponse, Error> {
        let database = self.database()?;
        let reading = database.begin_read()?;
        let numbers = reading.open_table(METADATA)?;
        let now = numbers.get("revision")?.map_or(0, |entry| entry.value());
        let changed = if request.revision > 0 {
            self.history.lock().at(request.revision, now)?
        } else {
            BTreeMap::new()
        };
        Ok(RangeResponse {
            header: Some(header(now)),
            ..keys::range(&reading.open_table(KEYS)?, request, changed)?
        })
    }

    /// Releases the space of deleted keys to the file system. All reads and writes are blocked in
    /// the meantime.
    ///
    /// # Errors
    /// Fails if the store is closed or the file cannot be rewritten.
    pub(crate) fn defragment(&self) -> Result<(), Error> {
        let mut database = self.database.write();
        let database = database.as_mut().ok_or(Error::Stopped)?;
        self.space.clear_deletions();
        database.compact(CompactionMode::Balanced)?;
        Ok(())
    }

    /// Notifies subscribers if the store has become full or is no longer full.
    pub(crate) fn report_space(&self) {
        let is_full = self.space.is_full();
        self.is_full
            .send_if_modified(|before| mem::replace(before, is_full) != is_full);
    }

    /// Returns a header with the latest revision, for responses that read no keys.
    pub(crate) fn header(&self) -> ResponseHeader {
        header(*self.revision.borrow())
    }

    /// Closes the file cleanly. Later reads and writes fail with [`Error::Stopped`].
    pub(crate) fn close(&self) {
        self.database.write().take();
    }

    /// Returns the database, for reading or writing.
    ///
    /// # Errors
    /// Fails if the store is closed.
    pub(crate) fn database(&self) -> Result<MappedRwLockReadGuard<'_, Database>, Error> {
        let database = RwLockReadGuard::try_map(self.database.read(), Option::as_ref);
        database.map_err(|_| Error::Stopped)
    }
}
