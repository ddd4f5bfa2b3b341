//! The directory that holds the scheduled backups.

use std::{
    cmp::Reverse,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

use async_stream::try_stream;
use futures::{StreamExt, stream::BoxStream};
use jiff::Timestamp;
use tokio::io::AsyncReadExt;
use tonic::{Request, Response, Status};
use trilby_proto::backup::v1::{
    ArchivedBackup, DownloadRequest, DownloadResponse, ListRequest, ListResponse, archive_server,
};
use trilby_scheduler_core::retention::{Backup, expired};

use crate::{format::peek, new_file::PARTIAL};

/// The format of a file's name, which contains the time in UTC.
const NAME: &str = "jobs-%Y%m%dT%H%M%SZ.backup";
/// Size of each message of a download, in bytes.
const CHUNK_BYTES: usize = 1024 * 1024;

/// A directory of backups. Files with other names are never listed or deleted.
#[derive(Clone, Debug)]
pub(crate) struct Archive(PathBuf);

// === impl Archive ===

impl Archive {
    /// Opens the directory, and deletes the files that a killed process was writing.
    pub(crate) fn open(directory: &Path) -> io::Result<Self> {
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            if name.starts_with("jobs-") && name.ends_with(PARTIAL) {
                fs::remove_file(entry.path())?;
            }
        }
        Ok(Self(directory.to_owned()))
    }

    /// Returns the path for a backup that begins at `time`.
    pub(crate) fn path(&self, time: Timestamp) -> PathBuf {
        self.0.join(time.strftime(NAME).to_string())
    }

    /// Returns the backups, beginning with the newest.
    fn backups(&self) -> io::Result<Vec<ArchivedBackup>> {
        let mut backups = Vec::new();
        for entry in fs::read_dir(&self.0)? {
            backups.extend(self.describe(&entry?.path()));
        }
        backups.sort_by_key(|backup| Reverse(backup.time));
        Ok(backups)
    }

    /// Returns the [`Self::backups`] up to `now`. A later one was taken while the clock was wrong, and
    /// must neither delay nor displace new backups.
    pub(crate) fn backups_until(&self, now: Timestamp) -> io::Result<Vec<ArchivedBackup>> {
        let mut backups = self.backups()?;
        backups.retain(|backup| backup.time <= now.as_second());
        Ok(backups)
    }

    /// Deletes the backups that have [`expired`].
    pub(crate) fn prune(&self, keep: usize, now: Timestamp) -> io::Result<()> {
        let backups = self.backups_until(now)?;
        let properties = backups.iter().map(|backup| Backup {
            time: Timestamp::from_second(backup.time).unwrap_or_default(),
            jobs: backup.jobs,
        });
        for position in expired(&properties.collect::<Vec<_>>(), keep, now) {
            fs::remove_file(self.0.join(&backups[position].name))?;
        }
        Ok(())
    }

    fn describe(&self, path: &Path) -> Option<ArchivedBackup> {
        let file = File::open(path).ok()?;
        let (time, jobs) = peek(&file).ok()?;
        (path == self.path(time)).then_some(ArchivedBackup {
            name: path.file_name()?.to_str()?.to_owned(),
            time: time.as_second(),
            jobs,
            bytes: file.metadata().ok()?.len(),
        })
    }
}

#[tonic::async_trait]
impl archive_server::Archive for Archive {
    type DownloadStream = BoxStream<'static, Result<DownloadResponse, Status>>;

    async fn list(&self, _: Request<ListRequest>) -> Result<Response<ListResponse>, Status> {
        let backups = self.backups()?;
        Ok(Response::new(ListResponse { backups }))
    }

    async fn download(
        &self,
        request: Request<DownloadRequest>,
    ) -> Result<Response<Self::DownloadStream>, Status> {
        let name = &request.get_ref().name;
        if !self.backups()?.iter().any(|backup| backup.name == *name) {
            return Err(Status::not_found(format!("there is no backup {name}")));
        }
        let mut file = tokio::fs::File::open(self.0.join(name)).await?;
        let chunks = try_stream! {
            loop {
                let mut data = Vec::with_capacity(CHUNK_BYTES);
                if file.read_buf(&mut data).await? == 0 {
                    break;
                }
                yield DownloadResponse { data };
            }
        };
        Ok(Response::new(chunks.boxed()))
    }
}

#[cfg(test)]
mod tests {
    use tonic::Code;

    use super::{archive_server::Archive as _, *};
    use crate::format::Encoder;

    fn write(path: &Path, second: i64) {
        let (encoder, header) = Encoder::new(Timestamp::from_second(second).unwrap());
        fs::write(path, [header, encoder.finish()].concat()).unwrap();
    }

    #[test]
    fn deletes_only_its_own_expired_and_partial_files() {
        let directory = tempfile::tempdir().unwrap();
        let file = |name| directory.path().join(name);
        write(&file("before-upgrade.backup"), 0);
        write(&file("jobs-19700101T000009Z.backup.x.partial"), 9);
        let archive = Archive::open(directory.path()).unwrap();
        for second in [1, 3, 2, 8] {
            write(
                &archive.path(Timestamp::from_second(second).unwrap()),
                second,
            );
        }

        archive
            .prune(1, Timestamp::from_second(5).unwrap())
            .unwrap();
        let names = fs::read_dir(&directory).unwrap();
        let mut names: Vec<_> = names.map(|entry| entry.unwrap().file_name()).collect();
        names.sort();
        assert_eq!(
            names,
            [
                "before-upgrade.backup",
                "jobs-19700101T000003Z.backup",
                "jobs-19700101T000008Z.backup"
            ]
        );
    }

    #[tokio::test]
    async fn serves_no_file_outside_its_list() {
        let root = tempfile::tempdir().unwrap();
        let directory = root.path().join("backups");
        fs::create_dir(&directory).unwrap();
        fs::write(root.path().join("token"), "secret").unwrap();
        let name = "../token".to_owned();
        let archive = Archive::open(&directory).unwrap();
        let download = archive.download(Request::new(DownloadRequest { name }));
        assert_eq!(download.await.err().unwrap().code(), Code::NotFound);
    }
}
