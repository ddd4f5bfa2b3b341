//! Writes a file so that it either appears complete or does not appear.

use std::{
    io::ErrorKind,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, ensure};
use tempfile::TempPath;
use tokio::{fs::File, io::AsyncWriteExt};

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
}

// === impl NewFile ===

impl NewFile {
    /// Begins a file that will appear at `path`.
    ///
    /// # Errors
    /// Fails if `path` exists or its directory cannot be written.
    pub fn create(path: &Path) -> Result<Self> {
        let shown = path.display();
        ensure!(
            !path.exists(),
            "{shown} already exists; choose another name"
        );
        let name = path.file_name().unwrap_or_default();
        let partial = tempfile::Builder::new()
            .prefix(&format!("{}.", name.display()))
            .suffix(PARTIAL)
            .tempfile_in(directory(path));
        let partial = partial.with_context(|| format!("failed to create {shown}"))?;
        let (file, partial) = partial.into_parts();
        Ok(Self {
            file: file.into(),
            partial,
            path: path.to_owned(),
        })
    }

    /// Appends to the file.
    ///
    /// # Errors
    /// Fails if the file cannot be written, for example because its volume is full.
    pub async fn write(&mut self, bytes: &[u8]) -> Result<()> {
        let written = async {
            self.file.write_all(bytes).await?;
            self.file.flush().await
        };
        written.await.with_context(|| self.failure())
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
