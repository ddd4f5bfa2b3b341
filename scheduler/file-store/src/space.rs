//! Disk space accounting, and a reserve that keeps the store writable when the disk is full.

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
    fs::{FallocateFlags, fallocate, fstatvfs},
    io::Errno,
};

/// Size of the reserve file, in bytes. The reserve is larger than the space that any group of
/// transactions needs.
const RESERVE: u64 = 32 * 1024 * 1024;
/// Number of bytes to release from the reserve file at a time. The amount is small, because other
/// processes can take the released space.
const STEP: u64 = 1024 * 1024;
/// The largest usual ratio of the pages that hold keys to the size of those keys.
const MAX_OVERHEAD: u64 = 3;
/// The unit of `st_blocks`, in bytes.
const BLOCK: u64 = 512;

/// Tracks whether there is disk space for new jobs.
#[derive(Debug)]
pub(crate) struct Space {
    reserve: File,
    /// Path of the store's file.
    path: PathBuf,
    quota: u64,
    /// The size of all keys, in bytes.
    in_use: AtomicI64,
    /// Whether a commit has reduced `in_use` since the last defragmentation.
    has_deletions: AtomicBool,
}

/// A redb storage backend that releases reserved space when a write finds the disk full.
#[derive(Debug)]
pub(crate) struct Disk<B = FileBackend> {
    file: B,
    space: Arc<Space>,
}

// === impl Space ===

impl Space {
    /// Returns true if there is no space for new jobs. This is the case if the reserve file is
    /// below its full size, or if the store's file exceeds the quota. The remaining space is then
    /// kept for existing jobs.
    pub(crate) fn is_full(&self) -> bool {
        self.reserved() < RESERVE || self.size() > self.quota
    }

    /// Returns the disk space that the file takes, in bytes.
    ///
    /// The result can be less than the file's length, because redb extends the file in large steps
    /// that are initially sparse. Measured by length, a store could be full again only one write
    /// after it has freed space.
    pub(crate) fn size(&self) -> u64 {
        let file = self.path.metadata();
        file.map_or(0, |file| file.len().min(file.blocks() * BLOCK))
    }

    /// Returns the size of all keys, in bytes, without reading the file.
    pub(crate) fn in_use(&self) -> i64 {
        self.in_use.load(Relaxed)
    }

    /// Returns an estimate of the part of the file that new keys cannot reuse, in bytes. After deletes,
    /// most of the file can be free pages.
    pub(crate) fn used(&self) -> u64 {
        let keys = self.in_use().unsigned_abs();
        self.size().min(keys.saturating_mul(MAX_OVERHEAD))
    }

    /// Returns the size that the quota and the disk allow for the file, in bytes.
    pub(crate) fn limit(&self) -> u64 {
        let disk = fstatvfs(&self.reserve).ok();
        // Some file systems, such as ramfs, report a size of 0.
        let disk = disk.filter(|disk| disk.f_blocks > 0);
        let free = disk.map_or(u64::MAX, |disk| disk.f_bavail.saturating_mul(disk.f_frsize));
        self.quota.min(self.size().saturating_add(free))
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

    /// Refills the reserve if the disk has enough free space.
    pub(crate) fn reserve(&self) {
        if self.reserved() == RESERVE {
            return;
        }
        let reserved = match fallocate(&self.reserve, FallocateFlags::empty(), 0, RESERVE) {
            // This file system cannot preallocate space, so a full disk stops the store.
            Err(Errno::OPNOTSUPP) => self.reserve.set_len(RESERVE),
            reserved => reserved.map_err(Into::into),
        };
        if let Err(error) = reserved {
            tracing::debug!(%error, "failed to reserve disk space");
        }
    }

    fn reserved(&self) -> u64 {
        self.reserve.metadata().map_or(0, |file| file.len())
    }

    /// Releases [`STEP`] bytes of the reserve. Returns true if any space was released.
    fn release(&self) -> bool {
        let left = self.reserved().checked_sub(STEP);
        left.is_some_and(|left| self.reserve.set_len(left).is_ok())
    }
}

// === impl Disk ===

impl Disk {
    /// Opens the file, and creates it if it is missing. New jobs are rejected once the file uses
    /// more than `quota` bytes.
    pub(crate) fn open(path: &Path, quota: u64) -> io::Result<Self> {
        let file = create(path)?;
        // After a failed fsync, the page cache may hold data that is not on disk. Recovery must not
        // see that data.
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

    /// Flushes the file to disk, and never retries.
    ///
    /// The kernel reports a write-back error only once and may then discard the pages. A second
    /// call could therefore succeed without writing those pages. After an error, redb rejects all
    /// further I/O and the store shuts down.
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

/// Opens or creates a file. A new file is accessible only to its owner, because jobs contain
/// application data.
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
    use crate::shared::METADATA;

    /// A file that simulates a full disk. After its flag is set, the next write or `fsync` fails
    /// with `ENOSPC`.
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
        writing.open_table(METADATA)?.insert("revision", 1)?;
        Ok(writing.commit()?)
    }

    #[test]
    fn a_failed_write_is_retried_but_a_failed_fsync_is_final() {
        let folder = tempfile::tempdir().unwrap();
        let disk = Disk::open(&folder.path().join("jobs"), u64::MAX).unwrap();
        let space = disk.space();
        let file = FaultyFile::default();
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
        assert!(
            commit(&database).is_err(),
            "the commit was acknowledged despite a failed fsync"
        );
        assert!(
            commit(&database).is_err(),
            "a commit succeeded after a failed fsync"
        );
        assert_eq!(space.reserved(), RESERVE - 2 * STEP);
    }
}
