//! Admission control that rejects new jobs when this replica's etcd member is nearly full.

use std::{path::PathBuf, sync::Arc};

use parking_lot::Mutex;
use tokio::{sync::mpsc, time::Instant};
use tonic::Status;
use trilby_proto::etcd::StatusRequest;
use trilby_scheduler_core::{
    Priority,
    etcd::maintenance::{Estimate, Limits, Sample, padding, restore_limit},
};

use super::data_dir;
use crate::store::etcd::{client::Client, flags::Settings};

/// Tracks how full the local etcd member is. Clones share their state.
#[derive(Clone, Debug)]
pub(crate) struct Capacity {
    etcd: Client,
    data_dir: PathBuf,
    state: Arc<Mutex<State>>,
    /// Start time of the last extra measurement. A new job triggers an extra measurement when the
    /// store appears full. The mutex is held while the measurement runs.
    remeasured: Arc<tokio::sync::Mutex<Instant>>,
    padding: mpsc::Sender<()>,
    bytes_per_log_entry: usize,
}

#[derive(Debug)]
struct State {
    limits: Limits,
    estimate: Estimate,
}

/// Works like [`Capacity::check_restore`] for the in-process store. The size of an external etcd is
/// unknown, so it always passes.
///
/// # Errors
/// Returns `RESOURCE_EXHAUSTED` if the jobs do not fit.
pub(crate) fn check_in_process_restore(etcd: &Client, bytes: u64) -> Result<(), Status> {
    let store = etcd.in_process.as_ref();
    store.map_or(Ok(()), |store| {
        check_restore(bytes, store.used(), store.space())
    })
}

fn check_restore(bytes: u64, used: u64, space: u64) -> Result<(), Status> {
    let limit = restore_limit(space);
    if used.saturating_add(bytes) < limit {
        return Ok(());
    }
    let [bytes, used, limit] = [bytes, used, limit].map(|size| size.div_ceil(1024 * 1024));
    Err(Status::resource_exhausted(format!(
        "the store has no room for {bytes} MiB of restored jobs: it uses {used} MiB, and a restore \
         stops at {limit} MiB so that apps can still create jobs; increase --etcd-space-quota or \
         the volume, or restore fewer namespaces"
    )))
}

/// The empty entries that are appended to the Raft log after a large job. See [`padding`].
#[derive(Clone, Copy, Debug)]
pub(super) struct LogPadding {
    /// Average size of the log's entries, in bytes.
    bytes_per_entry: usize,
    /// Number of empty entries that are appended concurrently. Large jobs wait for these entries, so
    /// this times `bytes_per_entry` is the size of the large jobs that pass in one commit of etcd.
    pub(super) concurrency: usize,
}

// === impl LogPadding ===

impl LogPadding {
    pub(super) fn of(settings: &Settings) -> Self {
        if settings.has_tenant_limits {
            Self {
                bytes_per_entry: 8 * 1024,
                // With more, large jobs delayed the writes of other namespaces by over 2 seconds.
                concurrency: 8,
            }
        } else {
            Self {
                bytes_per_entry: 128 * 1024,
                concurrency: 64,
            }
        }
    }
}

// === impl Capacity ===

impl Capacity {
    /// Creates the capacity tracker. The tracker requests empty Raft log entries through `padding`,
    /// with one message per entry.
    pub(super) fn new(etcd: Client, settings: &Settings, padding: mpsc::Sender<()>) -> Self {
        let limits = Limits {
            quota: settings.flags.quota(),
            volume: u64::MAX,
        };
        let estimate = Estimate::default();
        Self {
            etcd,
            data_dir: data_dir::path(settings),
            state: Arc::new(Mutex::new(State { limits, estimate })),
            remeasured: Arc::new(Instant::now().into()),
            padding,
            bytes_per_log_entry: LogPadding::of(settings).bytes_per_entry,
        }
    }

    /// Records that a job of size `bytes` is about to be written. For a large job, also requests
    /// empty Raft log entries as padding. Waits if too many of those entries are still pending.
    ///
    /// # Errors
    /// Returns `RESOURCE_EXHAUSTED` if the member has reached the soft limit for `priority`.
    pub(crate) async fn admit(&self, bytes: usize, priority: Priority) -> Result<(), Status> {
        if !self.has_room(priority) {
            self.remeasure().await;
            if !self.has_room(priority) {
                return Err(Status::resource_exhausted(self.explanation()));
            }
        }
        self.state.lock().estimate.admit(bytes as u64);
        for _ in 0..padding(bytes, self.bytes_per_log_entry) {
            // The queue is closed only while the process exits.
            let _ = self.padding.send(()).await;
        }
        Ok(())
    }

    /// Checks that the member stays below the limit for restores if it grows by `bytes`.
    ///
    /// # Errors
    /// Returns `RESOURCE_EXHAUSTED` if it does not.
    pub(crate) async fn check_restore(&self, bytes: u64) -> Result<(), Status> {
        self.remeasure().await;
        let state = self.state.lock();
        check_restore(bytes, state.estimate.used(), state.limits.space())
    }

    /// Returns the error message for a full store. The message starts with etcd's own error text,
    /// because clients look for that text.
    pub(super) fn explanation(&self) -> String {
        let limit = self.state.lock().limits.soft_limit(Priority::NewWork) / (1024 * 1024);
        let mut explanation = format!(
            "etcdserver: mvcc: database space exceeded: the scheduler rejects new jobs above \
             {limit} MiB, which is 80% of --etcd-space-quota or of the volume's space for the \
             database; delete jobs, or increase the quota or the volume"
        );
        if data_dir::set_aside_bytes(&self.data_dir) > 0 {
            explanation += "; the volume also holds old data from before a recovery or a \
                            scale-down, so replacing it with an empty volume frees space if the \
                            other replicas are running";
        }
        explanation
    }

    /// Measures the size of the member's database and of its volume.
    ///
    /// # Errors
    /// Returns an error if the member does not respond.
    pub(super) async fn measure(&self) -> Result<(Sample, Limits), Status> {
        let status = self.etcd.maintenance().status(StatusRequest {}).await?;
        let status = status.into_inner();
        let sample = Sample {
            revision: status.header.unwrap_or_default().revision,
            file_size: status.db_size.unsigned_abs(),
            used: status.db_size_in_use.unsigned_abs(),
            has_alarm: status.errors.iter().any(|error| error.contains("NOSPACE")),
        };
        let volume = rustix::fs::statvfs(&self.data_dir)
            .inspect_err(|error| tracing::debug!(%error, "failed to read the size of the volume"));
        let volume = volume
            .ok()
            .map(|volume| volume.f_blocks.saturating_mul(volume.f_frsize));
        // Some file systems, such as ramfs, report a size of 0.
        let volume = volume.filter(|size| *size > 0).unwrap_or(u64::MAX);
        let volume = volume.saturating_sub(data_dir::set_aside_bytes(&self.data_dir));
        let mut state = self.state.lock();
        state.limits.volume = volume;
        state.estimate.measure(sample.used);
        Ok((sample, state.limits))
    }

    fn has_room(&self, priority: Priority) -> bool {
        let state = self.state.lock();
        state.estimate.used() < state.limits.soft_limit(priority)
    }

    /// Measures the member immediately to detect freed space. Concurrent callers share one
    /// measurement.
    async fn remeasure(&self) {
        let called = Instant::now();
        let mut started = self.remeasured.lock().await;
        if *started <= called {
            *started = Instant::now();
            if let Err(status) = self.measure().await {
                tracing::debug!(%status, "failed to measure the size of etcd");
            }
        }
    }
}
