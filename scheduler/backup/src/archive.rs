//! The directory that holds the scheduled backups.

use std::{
    cmp::Reverse,
    fmt::Display,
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
use trilby_scheduler_core::retention::{Backup, expendable, expired};

use crate::{
    format::peek,
    new_file::{NewFile, PARTIAL},
};

/// The format of a file's name, which contains the time in UTC.
const NAME: &str = "jobs-%Y%m%dT%H%M%SZ.backup";
/// Size of each message of a download, in bytes.
const CHUNK_BYTES: usize = 1024 * 1024;

/// A directory of backups. Files with other names are never listed or deleted.
#[derive(Clone, Debug)]
pub(crate) struct Archive(PathBuf);

fn properties(backups: &[ArchivedBackup]) -> Vec<Backup> {
    let properties = backups.iter().map(|backup| Backup {
        time: Timestamp::from_second(backup.time).unwrap_or_default(),
        jobs: backup.jobs,
    });
    properties.collect()
}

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
        for position in expired(&properties(&backups), keep, now) {
            fs::remove_file(self.0.join(&backups[position].name))?;
        }
        Ok(())
    }

    /// Begins the file of a backup that begins at `time`. Whenever the volume is full, the file deletes
    /// the [`expendable`] backup and calls `on_deletion`.
    pub(crate) fn new_file(
        &self,
        time: Timestamp,
        on_deletion: impl Fn() + Send + Sync + 'static,
    ) -> anyhow::Result<NewFile> {
        let archive = self.clone();
        let make_room = move || {
            let has_deleted = archive.delete_expendable(time)?;
            if has_deleted {
                on_deletion();
            }
            Ok(has_deleted)
        };
        NewFile::create_making_room(&self.path(time), Some(Box::new(make_room)))
    }

    fn delete_expendable(&self, now: Timestamp) -> io::Result<bool> {
        let backups = self.backups_until(now)?;
        let Some(position) = expendable(&properties(&backups), now) else {
            return Ok(false);
        };
        fs::remove_file(self.0.join(&backups[position].name))?;
        Ok(true)
    }

    fn describe(&self, path: &Path) -> Option<ArchivedBackup> {
        let skip = |error: &dyn Display| {
            tracing::debug!(path = %path.display(), %error, "skipped a file that is not a readable backup");
        };
        let file = File::open(path).inspect_err(|error| skip(error)).ok()?;
        let (time, jobs) = peek(&file).inspect_err(|error| skip(error)).ok()?;
        (path == self.path(time)).then_some(ArchivedBackup {
            name: path.file_name()?.to_str()?.to_owned(),
            time: time.as_second(),
            jobs,
            bytes: file.metadata().inspect_err(|error| skip(error)).ok()?.len(),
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
    use std::{
        io::{BufRead, BufReader},
        process::{Child, Command, Stdio},
        sync::{
            Arc,
            atomic::{AtomicUsize, Ordering},
        },
    };

    use tonic::Code;
    use trilby_proto::backup::v1::Job;

    use super::{archive_server::Archive as _, *};
    use crate::format::{Decoder, Encoder, Header};

    fn write(path: &Path, second: i64) {
        let (encoder, header) = Encoder::new(&Header {
            time: Timestamp::from_second(second).unwrap(),
            ..Header::default()
        });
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

    /// Mounts a file system of 1 MiB in a private mount namespace, which needs no root. It exists until
    /// the returned process is dropped, which closes its input.
    fn small_volume(mount_point: &Path) -> (Child, PathBuf) {
        let script = "mount -t tmpfs -o size=1m tmpfs $0 && echo mounted && read -r _";
        let mut unshare = Command::new("unshare");
        unshare.args(["--map-root-user", "--mount", "sh", "-c", script]);
        unshare.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut holder = unshare.arg(mount_point).spawn().unwrap();
        let mut lines = BufReader::new(holder.stdout.take().unwrap()).lines();
        assert_eq!(lines.next().unwrap().unwrap(), "mounted");
        let path = format!("/proc/{}/root{}", holder.id(), mount_point.display());
        (holder, path.into())
    }

    #[tokio::test]
    async fn a_full_volume_gives_up_its_oldest_backups_but_not_the_last_one_before_a_loss() {
        let mount_point = tempfile::tempdir().unwrap();
        let (_holder, volume) = small_volume(mount_point.path());
        let archive = Archive::open(&volume).unwrap();
        let deletions = Arc::new(AtomicUsize::new(0));
        let back_up = async |second, jobs: usize, kib: usize| {
            let time = Timestamp::from_second(second).unwrap();
            let deletions = deletions.clone();
            let mut file = archive.new_file(time, move || {
                deletions.fetch_add(1, Ordering::Relaxed);
            })?;
            let (mut encoder, header) = Encoder::new(&Header {
                time,
                ..Header::default()
            });
            let job = Job {
                record: vec![1; kib * 1024 / jobs],
                ..Job::default()
            };
            for bytes in [header, encoder.encode(&vec![job; jobs])?, encoder.finish()] {
                file.write(&bytes).await?;
            }
            file.commit().await
        };
        let seconds = || {
            let backups = archive.backups().unwrap().into_iter().map(|backup| {
                let file = File::open(volume.join(backup.name)).unwrap();
                Decoder::new(file).unwrap().finish().unwrap();
                backup.time
            });
            backups.collect::<Vec<_>>()
        };

        back_up(1, 10, 180).await.unwrap();
        for second in 2..=30 {
            back_up(second, 1, 180).await.unwrap();
        }
        assert_eq!(seconds(), [30, 29, 28, 27, 1]);
        assert_eq!(deletions.load(Ordering::Relaxed), 25);
        back_up(31, 1, 900).await.unwrap_err();
        assert_eq!(seconds(), [30, 29, 1]);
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
