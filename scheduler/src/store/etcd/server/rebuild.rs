//! Turns the data of one etcd member into a cluster that has only this member.
//!
//! The work is done on a copy. Until the copy replaces the data directory, a failure or a crash
//! changes nothing. The original data is never modified, and stays on the volume.

use std::{
    fs::{self, DirBuilder, File},
    io::{self, Read},
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result, bail};
use parking_lot::Mutex;
use tokio::{
    sync::{Notify, oneshot, watch},
    task::spawn_blocking,
    time::timeout,
};
use trilby_k8s::PodEvents;
use trilby_proto::backup::v1::RecoveryProgress;
use trilby_runtime::chain;

use super::{
    data_dir, log,
    program::{Program, stop},
};
use crate::store::etcd::events;
use crate::{
    socket,
    store::etcd::{
        client::{Client, Credentials},
        flags::Settings,
    },
};

const MIB: u64 = 1024 * 1024;
/// The space that etcd needs in addition to the copy, in bytes. It allocates log files of 64 MB.
const SPARE_BYTES: u64 = 128 * MIB;
/// Number of bytes that are copied between two progress reports.
const CHUNK_BYTES: u64 = 16 * MIB;
/// How long etcd may take to start on the copy. It first reads all keys.
const START_TIMEOUT: Duration = Duration::from_mins(10);

/// Passes a request for a rebuild to the task that supervises etcd.
#[derive(Debug)]
pub(crate) struct Rebuilds {
    pending: Mutex<Option<Rebuild>>,
    requested: Notify,
    /// The socket on which etcd listens while it runs on the copy. Other clients must not reach it,
    /// because their writes would be lost if the rebuild failed.
    socket: PathBuf,
}

/// A request for a rebuild.
#[derive(Debug)]
pub(crate) struct Rebuild {
    socket: PathBuf,
    progress: watch::Sender<RecoveryProgress>,
    result: oneshot::Sender<Result<()>>,
}

// === impl Rebuilds ===

impl Rebuilds {
    pub(crate) fn new(settings: &Settings) -> Self {
        Self {
            pending: Mutex::default(),
            requested: Notify::new(),
            socket: settings.flags.identity_directory().join("run/etcd.sock"),
        }
    }

    /// Stops etcd, rebuilds the cluster from its data, and lets the supervisor start it again. The
    /// caller must not make concurrent calls.
    ///
    /// # Errors
    /// Returns an error if the volume has no space for a copy, etcd does not start on the copy, or
    /// the replica shuts down.
    pub(crate) async fn rebuild(&self, progress: watch::Sender<RecoveryProgress>) -> Result<()> {
        progress.send_replace(step("Stopping etcd", 0));
        let (result, rebuilt) = oneshot::channel();
        *self.pending.lock() = Some(Rebuild {
            socket: self.socket.clone(),
            progress,
            result,
        });
        self.requested.notify_one();
        rebuilt.await.context("the replica is shutting down")?
    }

    /// Waits until a rebuild is pending.
    pub(crate) async fn requested(&self) {
        while self.pending.lock().is_none() {
            self.requested.notified().await;
        }
    }

    /// Removes and returns the pending request.
    pub(crate) fn take(&self) -> Option<Rebuild> {
        self.pending.lock().take()
    }
}

// === impl Rebuild ===

impl Rebuild {
    /// Rebuilds the cluster from the directory `data`, which no etcd may be using.
    pub(crate) async fn run(self, program: &Program, data: &Path, pod_events: &PodEvents) {
        let rebuilt = self.replace_data(program, data).await;
        match &rebuilt {
            Ok(original) => events::cluster_rebuilt(pod_events, original),
            Err(error) => {
                tracing::error!(error = chain(&**error), "failed to rebuild etcd cluster");
            }
        }
        // The receiver is gone only if the process is about to exit.
        let _ = self.result.send(rebuilt.map(drop));
    }

    async fn replace_data(&self, program: &Program, data: &Path) -> Result<PathBuf> {
        let source = data.to_owned();
        let progress = self.progress.clone();
        let copy = spawn_blocking(move || copy_data(&source, &progress)).await??;
        self.progress
            .send_replace(step("Removing the other members", 0));
        self.force_new_cluster(program, &copy).await?;
        self.progress.send_replace(step("Starting etcd", 0));
        data_dir::adopt_recovery_copy(data).context("failed to replace the data directory")
    }

    /// Runs etcd on the copy until it has removed the other members and has elected itself.
    async fn force_new_cluster(&self, program: &Program, copy: &Path) -> Result<()> {
        socket::prepare(&self.socket).context("failed to create a socket for etcd")?;
        let url = socket::url(&self.socket);
        let mut etcd = program.start([
            "--force-new-cluster".to_owned(),
            format!("--data-dir={}", copy.display()),
            format!("--listen-client-urls={url}"),
            // Another member that learned of its removal would discard its data too early.
            "--listen-peer-urls=https://127.0.0.1:0".to_owned(),
        ])?;
        let log = etcd.stderr.take().context("failed to read etcd's log")?;
        let client = Client::new(&[url], Credentials::default(), None)?;
        let started = async {
            let has_quorum = tokio::select! {
                status = etcd.wait() => bail!("etcd exited with {}; see the replica's log", status?),
                read = timeout(START_TIMEOUT, client.revision()) => read,
            };
            stop(etcd).await?;
            has_quorum.context("etcd did not start in time; see the replica's log")??;
            Ok(())
        };
        // This member has no peers, so its log causes no Events.
        let no_events = PodEvents::default();
        let (started, _) = tokio::join!(started, log::forward(log, &no_events));
        started
    }
}

fn step(description: &str, total: u64) -> RecoveryProgress {
    RecoveryProgress {
        step: description.to_owned(),
        done: 0,
        total,
    }
}

/// Returns the free space that a rebuild from this data directory needs, in bytes.
pub(super) fn needed_bytes(data: &Path) -> io::Result<u64> {
    Ok(data_dir::size(data, data_dir::is_preallocated)? + SPARE_BYTES)
}

/// Copies the data directory, and returns the path of the copy.
fn copy_data(data: &Path, progress: &watch::Sender<RecoveryProgress>) -> Result<PathBuf> {
    let size = data_dir::size(data, data_dir::is_preallocated);
    let size = size.context("failed to read the data directory")?;
    progress.send_replace(step("Copying the data", size));
    let copy = data_dir::recovery_copy(data);
    let copied = |bytes| progress.send_modify(|progress| progress.done += bytes);
    copy_directory(data, &copy, &copied).context("failed to copy the data directory")?;
    Ok(copy)
}

/// Copies a directory durably. Calls `copied` with the number of bytes after each chunk.
fn copy_directory(source: &Path, target: &Path, copied: &impl Fn(u64)) -> io::Result<()> {
    DirBuilder::new().mode(0o700).create(target)?;
    for entry in fs::read_dir(source)? {
        let entry = entry?;
        let target = target.join(entry.file_name());
        if data_dir::is_preallocated(&target) {
            continue;
        }
        if entry.file_type()?.is_dir() {
            copy_directory(&entry.path(), &target, copied)?;
            continue;
        }
        let source = File::open(entry.path())?;
        let mut target = File::create_new(target)?;
        while let bytes @ 1.. = io::copy(&mut (&source).take(CHUNK_BYTES), &mut target)? {
            copied(bytes);
        }
        target.sync_all()?;
    }
    File::open(target)?.sync_all()
}
