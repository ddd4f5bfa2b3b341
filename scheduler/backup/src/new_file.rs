//! Writes a file so that it either appears complete or does not appear.

use std::{
    fmt,
    io::{self, ErrorKind, SeekFrom},
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, ensure};
use tempfile::TempPath;
use tokio::{
    fs::File,
    io::{AsyncSeekExt, AsyncWriteExt},
};

/// The end of the name of a file that is still being written.
pub(crate) const PARTIAL: &str = ".partial";

/// A file that is being written under a temporary name. Dropping this value deletes the file.
///
/// Only the file's owner can read it, because a backup contains the data of all apps.
#[derive(Debug)]
pub struct NewFile {
    file: File,
    partial: TempPath,
    path: PathBuf,
    /// The number of bytes that were written successfully.
    length: u64,
    room: Room,
}

/// A function that frees space on a full volume. It returns false if it cannot free any more.
pub(crate) type MakeRoom = Box<dyn Fn() -> io::Result<bool> + Send + Sync>;

struct Room(Option<MakeRoom>);

// === impl Room ===

impl Room {
    /// Frees space if `error` reports a full volume. Returns `error` if a retry cannot succeed.
    fn make(&self, error: io::Error) -> io::Result<()> {
        let is_full = [ErrorKind::StorageFull, ErrorKind::QuotaExceeded].contains(&error.kind());
        if is_full
            && let Some(make_room) = &self.0
            && make_room()?
        {
            return Ok(());
        }
        Err(error)
    }
}

impl fmt::Debug for Room {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Room")
    }
}

// === impl NewFile ===

impl NewFile {
    /// Begins a file that will appear at `path`.
    ///
    /// # Errors
    /// Fails if `path` exists or its directory cannot be written.
    pub fn create(path: &Path) -> Result<Self> {
        Self::create_making_room(path, None)
    }

    /// Works like [`Self::create`], but calls `make_room` whenever the volume is full. The file
    /// continues if that function returns true.
    pub(crate) fn create_making_room(path: &Path, make_room: Option<MakeRoom>) -> Result<Self> {
        let shown = path.display();
        ensure!(
            !path.exists(),
            "{shown} already exists; choose another name"
        );
        let room = Room(make_room);
        let prefix = format!("{}.", path.file_name().unwrap_or_default().display());
        let mut builder = tempfile::Builder::new();
        builder.prefix(&prefix).suffix(PARTIAL);
        let failure = || format!("failed to create {shown}");
        let (file, partial) = loop {
            match builder.tempfile_in(directory(path)) {
                Ok(partial) => break partial.into_parts(),
                Err(error) => room.make(error).with_context(failure)?,
            }
        };
        Ok(Self {
            file: file.into(),
            partial,
            path: path.to_owned(),
            length: 0,
            room,
        })
    }

    /// Appends to the file.
    ///
    /// # Errors
    /// Fails if the file cannot be written, for example because its volume is full.
    pub async fn write(&mut self, bytes: &[u8]) -> Result<()> {
        while let Err(error) = self.write_once(bytes).await {
            self.room.make(error).with_context(|| self.failure())?;
        }
        self.length += bytes.len() as u64;
        Ok(())
    }

    async fn write_once(&mut self, bytes: &[u8]) -> io::Result<()> {
        // A failed attempt may have written some of the bytes.
        self.file.seek(SeekFrom::Start(self.length)).await?;
        self.file.write_all(bytes).await?;
        self.file.flush().await?;
        // A network file system may report a full volume later. A retry would then leave a gap.
        if self.room.0.is_some() {
            self.file.sync_data().await?;
        }
        Ok(())
    }

    /// Returns the temporary path, at which the written bytes can be read.
    pub fn partial_path(&self) -> &Path {
        &self.partial
    }

    /// Makes the file durable, and gives it its name.
    ///
    /// # Errors
    /// Fails if the file cannot be written, or if another file has taken its name.
    pub async fn commit(self) -> Result<()> {
        let failure = self.failure();
        let committed = async {
            self.file.sync_all().await?;
            self.partial.persist_noclobber(&self.path)?;
            match async { File::open(directory(&self.path)).await?.sync_all().await }.await {
                // Windows and some network file systems cannot sync a directory.
                Err(error) if UNSUPPORTED.contains(&error.kind()) => Ok(()),
                synced => synced,
            }
        };
        committed.await.context(failure)
    }

    fn failure(&self) -> String {
        format!("failed to write {}", self.path.display())
    }
}

const UNSUPPORTED: [ErrorKind; 3] = [
    ErrorKind::PermissionDenied,
    ErrorKind::InvalidInput,
    ErrorKind::Unsupported,
];

fn directory(path: &Path) -> &Path {
    let parent = path.parent().filter(|parent| *parent != Path::new(""));
    parent.unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[tokio::test]
    async fn a_file_appears_only_when_committed_and_replaces_nothing() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("jobs");
        let [mut first, second, dropped] = [(); 3].map(|()| NewFile::create(&path).unwrap());
        first.write(b"first").await.unwrap();
        drop(dropped);
        assert!(!path.exists());

        first.commit().await.unwrap();
        second.commit().await.unwrap_err();
        NewFile::create(&path).unwrap_err();
        assert_eq!(fs::read(&path).unwrap(), b"first");
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 1);
    }
}
