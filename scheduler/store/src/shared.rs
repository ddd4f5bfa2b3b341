//! The open file, and what else the writer and readers share.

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

/// By name: the format, and the revision of the last change.
pub(crate) const NUMBERS: TableDefinition<&str, i64> = TableDefinition::new("numbers");

/// What the writer and readers use.
#[derive(Debug)]
pub(crate) struct Shared {
    /// None once it is closed.
    database: RwLock<Option<Database>>,
    pub(crate) space: Arc<Space>,
    pub(crate) history: Mutex<History>,
    pub(crate) leases: Mutex<Leases>,
    /// Of the last change that is stored.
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

    /// Reads keys. Waits for the disk.
    ///
    /// # Errors
    /// If the revision is unknown, or the store has ended.
    pub(crate) fn range(&self, request: &RangeRequest) -> Result<RangeResponse, Error> {
        let database = self.database()?;
        let reading = database.begin_read()?;
        let numbers = reading.open_table(NUMBERS)?;
        let now = numbers.get("revision")?.map_or(0, |it| it.value());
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

    /// Gives the disk back what deleted keys took. Nobody is answered meanwhile.
    ///
    /// # Errors
    /// If the store has ended.
    pub(crate) fn defragment(&self) -> Result<(), Error> {
        let mut database = self.database.write();
        let database = database.as_mut().ok_or(Error::Stopped)?;
        self.space.clear_deletions();
        database.compact(CompactionMode::Balanced)?;
        Ok(())
    }

    /// Tells whoever wants to know whether there is space for new jobs.
    pub(crate) fn report_space(&self) {
        let is_full = self.space.is_full();
        self.is_full
            .send_if_modified(|before| mem::replace(before, is_full) != is_full);
    }

    /// What an answer begins with that reads no keys.
    pub(crate) fn header(&self) -> ResponseHeader {
        header(*self.revision.borrow())
    }

    /// Leaves the file in order; all that comes later is refused.
    pub(crate) fn close(&self) {
        self.database.write().take();
    }

    /// To read and write.
    ///
    /// # Errors
    /// If it is closed.
    pub(crate) fn database(&self) -> Result<MappedRwLockReadGuard<'_, Database>, Error> {
        let database = RwLockReadGuard::try_map(self.database.read(), Option::as_ref);
        database.map_err(|_| Error::Stopped)
    }
}
