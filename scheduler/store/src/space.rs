//! The file, and space that is kept for the time when the disk is full.

use std::{
    fs::{File, OpenOptions},
    io::{self, ErrorKind},
    ops::Bound,
    os::unix::fs::{MetadataExt, OpenOptionsExt},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicI64, Ordering::Relaxed},
    },
};

use redb::{BackendError, StorageBackend, backends::FileBackend};
use rustix::{
    fs::{FallocateFlags, fallocate},
    io::Errno,
};

/// More than the transactions that are stored together take, however many of them come.
const RESERVE: u64 = 32 * 1024 * 1024;
/// What is given up at once. Others may take what is left of it.
const STEP: u64 = 1024 * 1024;
/// The unit of `st_blocks`, in bytes.
const BLOCK: u64 = 512;

/// How much there is for new jobs.
#[derive(Debug)]
pub(crate) struct Space {
    reserve: File,
    /// The file of the jobs.
    path: PathBuf,
    quota: u64,
    /// The size of all keys, in bytes.
    in_use: AtomicI64,
    /// Whether a commit has reduced `in_use` since the last defragmentation.
    has_deletions: AtomicBool,
}

/// The file as redb sees it: its disk is never full before the reserve is used up.
#[derive(Debug)]
pub(crate) struct Disk<B = FileBackend> {
    file: B,
    space: Arc<Space>,
}

// === impl Space ===

impl Space {
    /// Whether what is there needs all that is left.
    pub(crate) fn is_full(&self) -> bool {
        self.reserved() < RESERVE || self.size() > self.quota
    }

    /// Returns the disk space that the file takes, in bytes.
    ///
    /// That is less than its length: redb extends the file in large steps, which are sparse at first. By
    /// its length, a store that has just recovered would be full again after one write.
    pub(crate) fn size(&self) -> u64 {
        let file = self.path.metadata();
        file.map_or(0, |file| file.len().min(file.blocks() * BLOCK))
    }

    /// Returns the size of all keys, in bytes, without reading the file.
    pub(crate) fn in_use(&self) -> i64 {
        self.in_use.load(Relaxed)
    }

    /// Records that the size of all keys has changed by this many bytes.
    pub(crate) fn record(&self, growth: i64) {
        self.in_use.fetch_add(growth, Relaxed);
        self.has_deletions.fetch_or(growth < 0, Relaxed);
    }

    /// Returns true if keys were deleted or have shrunk since [`Self::clear_deletions`].
    pub(crate) fn has_deletions(&self) -> bool {
        self.has_deletions.load(Relaxed)
    }

    /// Records that the space of deleted keys is being reclaimed.
    pub(crate) fn clear_deletions(&self) {
        self.has_deletions.store(false, Relaxed);
    }

    /// Takes from the disk what the reserve lacks, if there is so much.
    pub(crate) fn reserve(&self) {
        if self.reserved() == RESERVE {
            return;
        }
        let reserved = match fallocate(&self.reserve, FallocateFlags::empty(), 0, RESERVE) {
            // Where space can't be reserved, a full disk ends the store.
            Err(Errno::OPNOTSUPP) => self.reserve.set_len(RESERVE),
            reserved => reserved.map_err(Into::into),
        };
        if let Err(error) = reserved {
            tracing::debug!(%error, "no space is reserved");
        }
    }

    fn reserved(&self) -> u64 {
        self.reserve.metadata().map_or(0, |file| file.len())
    }

    /// Gives some of the reserve back. Returns whether there was any.
    fn release(&self) -> bool {
        let left = self.reserved().checked_sub(STEP);
        left.is_some_and(|left| self.reserve.set_len(left).is_ok())
    }
}

// === impl Disk ===

impl Disk {
    /// The file, made if it is missing. Nothing new is stored once it takes more than `quota` bytes.
    pub(crate) fn open(path: &Path, quota: u64) -> io::Result<Self> {
        let file = create(path)?;
        // After a failed fsync, the page cache may hold data that is not on the disk. Recovery must not see it.
        #[cfg(target_os = "linux")]
        rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed)?;
        let space = Space {
            reserve: create(&path.with_extension("reserve"))?,
            path: path.to_owned(),
            quota,
            in_use: AtomicI64::new(0),
            has_deletions: AtomicBool::new(false),
        };
        Ok(Self {
            file: FileBackend::new(file),
            space: Arc::new(space),
        })
    }

    pub(crate) fn space(&self) -> Arc<Space> {
        Arc::clone(&self.space)
    }
}

impl<B: StorageBackend> StorageBackend for Disk<B> {
    fn len(&self) -> Result<u64, BackendError> {
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.file.read(offset, out)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.file.set_len(len)
    }

    /// Never retries. The kernel reports a write-back error once and may discard the pages, so a second call
    /// can succeed without having written them. redb refuses all further I/O, and the store terminates.
    fn sync_data(&self) -> Result<(), BackendError> {
        self.file.sync_data().inspect_err(|error| {
            if is_no_space(error) {
                // Recovery needs space at the next start.
                self.space.release();
            }
        })
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        loop {
            match self.file.write(offset, data) {
                Err(error) if is_no_space(&error) && self.space.release() => {}
                written => return written,
            }
        }
    }

    fn close(&self) -> Result<(), BackendError> {
        self.file.close()
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.try_lock_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.unlock_range(start, end)
    }
}

/// Jobs hold data of applications, which is for nobody else.
fn create(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.read(true).write(true).create(true).truncate(false);
    options.mode(0o600).open(path)
}

fn is_no_space(error: &BackendError) -> bool {
    let kinds = [ErrorKind::StorageFull, ErrorKind::QuotaExceeded];
    matches!(error, BackendError::Io(error) if kinds.contains(&error.kind()))
}

#[cfg(test)]
mod tests {
    use redb::{Builder, Database, backends::InMemoryBackend};

    use super::*;
    use crate::shared::NUMBERS;

    /// A file on which the next write or fsync fails with ENOSPC once its flag is set.
    #[derive(Debug, Default)]
    struct FaultyFile {
        memory: InMemoryBackend,
        faults: Arc<Faults>,
    }

    #[derive(Debug, Default)]
    struct Faults {
        write: AtomicBool,
        sync: AtomicBool,
    }

    fn inject(fault: &AtomicBool) -> Result<(), BackendError> {
        if fault.swap(false, Relaxed) {
            return Err(BackendError::Io(ErrorKind::StorageFull.into()));
        }
        Ok(())
    }

    impl StorageBackend for FaultyFile {
        fn len(&self) -> Result<u64, BackendError> {
            self.memory.len()
        }

        fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
            self.memory.read(offset, out)
        }

        fn set_len(&self, len: u64) -> Result<(), BackendError> {
            self.memory.set_len(len)
        }

        fn sync_data(&self) -> Result<(), BackendError> {
            inject(&self.faults.sync)
        }

        fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
            inject(&self.faults.write)?;
            self.memory.write(offset, data)
        }
    }

    fn commit(database: &Database) -> Result<(), redb::Error> {
        let writing = database.begin_write()?;
        writing.open_table(NUMBERS)?.insert("revision", 1)?;
        Ok(writing.commit()?)
    }

    #[test]
    fn a_failed_write_is_retried_but_a_failed_fsync_is_final() {
        let folder = tempfile::tempdir().unwrap();
        let disk = Disk::open(&folder.path().join("jobs"), u64::MAX).unwrap();
        let (space, file) = (disk.space(), FaultyFile::default());
        let faults = Arc::clone(&file.faults);
        space.reserve();
        let database = Builder::new().create_with_backend(Disk {
            file,
            space: Arc::clone(&space),
        });
        let database = database.unwrap();

        faults.write.store(true, Relaxed);
        commit(&database).unwrap();
        assert_eq!(space.reserved(), RESERVE - STEP);

        faults.sync.store(true, Relaxed);
        assert!(commit(&database).is_err(), "the commit was acknowledged");
        assert!(commit(&database).is_err(), "a later commit builds on it");
        assert_eq!(space.reserved(), RESERVE - 2 * STEP);
    }
}
