//! The interface between the scheduler and the database that stores its jobs.

use std::{fmt::Debug, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::stream::BoxStream;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::{Status, service::Routes};
use trilby_model::{
    NamespacedName,
    job_list::{JobList, JobSearch},
};
use trilby_proto::backup::v1::{ExportResponse, Job as ExportedJob};
use trilby_scheduler_core::{
    Ownership, Priority, Restore, StoredJob, Write, WriteResult, backlog::Share,
};

use crate::dispatcher::DispatcherHandle;

/// Delay before a replica refuses a call that only one other replica can serve. daprd repeats the
/// call at once, and keeps doing so until it has received that replica's address.
pub(crate) const REDIRECT_DELAY: Duration = Duration::from_millis(200);

/// The job store of this process.
pub(crate) type Store = Arc<dyn JobStore>;

/// The replica addresses to advertise to sidecars, or `None` while there is no quorum. After this
/// replica has left, the list contains only the other replicas.
pub(crate) type Hosts = watch::Receiver<Option<Vec<String>>>;

/// Jobs in the order of their names. Each batch has a bounded size and may be empty. A job that
/// exists while the whole stream is read appears exactly once.
pub(crate) type Batches = BoxStream<'static, Result<Vec<StoredJob>, Status>>;

/// The messages of a backup. Only the first one has the number of jobs.
pub(crate) type Export = BoxStream<'static, Result<ExportResponse, Status>>;

/// A position in the sequence of all writes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Mark(pub(super) i64);

/// The receivers of what [`JobStore::run`] reports.
#[derive(Clone, Debug)]
pub(crate) struct Subscribers {
    /// Receives this replica's lease and partition, its jobs, and their changes.
    pub(crate) dispatcher: DispatcherHandle,
    /// The sender of the [`Hosts`].
    pub(crate) hosts: watch::Sender<Option<Vec<String>>>,
}

/// The result of [`JobStore::import`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Import {
    /// The job is stored, by this call or by an earlier call of the same restore.
    Stored,
    /// Nothing was stored, because another job has the same name.
    NameTaken,
    /// Nothing was stored, because the restore has finished or was aborted.
    RestoreEnded,
}

/// A durable store of jobs and their progress.
///
/// All names are composed names, which include the namespace and the target. Records and progress
/// use Dapr's encoding ([`trilby_scheduler_core::record`]). Every store guarantees the following:
///
/// - A write is durable when its method returns, and is visible to all replicas.
/// - A late or repeated write neither undoes a newer write nor recreates a finished job.
/// - While the store is unavailable, methods wait or fail with `UNAVAILABLE`. Each caller must
///   therefore set its own deadline. A write that has failed may still have been applied.
/// - Methods that add data fail if the store is full, but deletes still work.
/// - The jobs of an unfinished restore do not exist for `create`, `get` and `list`. An app could
///   otherwise rely on a job that an abort of the restore deletes.
/// - If the store has one leader, the other replicas fail `create`, `replace` and the deletes with
///   `CANCELLED`.
#[tonic::async_trait]
pub(crate) trait JobStore: Debug + Send + Sync {
    /// Returns how the replicas divide the jobs. [`Self::run`] reports only the events of this kind
    /// of ownership.
    fn ownership(&self) -> Ownership;

    /// Stores a job unless a job with that name exists. Returns true if the job was stored.
    async fn create(&self, name: &str, record: Bytes, priority: Priority) -> Result<bool, Status>;

    /// Stores a job. If the job replaces another one, discards that job's progress.
    async fn replace(&self, name: &str, record: Bytes, priority: Priority) -> Result<(), Status>;

    /// Returns the record of a job, if it exists.
    async fn get(&self, name: &str) -> Result<Option<Bytes>, Status>;

    /// Deletes a job and its progress, if they exist.
    async fn delete(&self, name: &str) -> Result<(), Status>;

    /// Returns the jobs whose names start with `prefix`. Their progress may be omitted.
    fn list(&self, prefix: &str) -> Batches;

    /// Returns the jobs whose names start with `prefix`, including those of an unfinished restore.
    /// Each job comes with the progress that it had when it was read.
    fn export(&self, prefix: &str) -> Batches;

    /// Returns the position after all completed writes.
    async fn mark(&self) -> Result<Mark, Status>;

    /// Deletes the jobs whose names start with `prefix`, and returns their number.
    ///
    /// Jobs written after `up_to` are kept. Its default is the start of this call.
    async fn delete_prefix(&self, prefix: &str, up_to: Option<Mark>) -> Result<usize, Status>;

    /// Stores the progress of jobs or finishes them, and returns one result for each write. A
    /// result is `None` if the store has refused only that write, which must then be repeated later.
    ///
    /// `writes` must be for different jobs, and there must be at most
    /// [`MAX_WRITES`](trilby_scheduler_core::commit_queue::MAX_WRITES).
    async fn advance(&self, writes: &[Write]) -> Result<Vec<Option<WriteResult>>, Status>;

    /// Fails with `RESOURCE_EXHAUSTED` if a restore of `bytes` of jobs is known to leave too little
    /// room for the jobs of apps.
    async fn check_space(&self, bytes: u64) -> Result<(), Status>;

    /// Returns the last restore, if there is one.
    async fn restore(&self) -> Result<Option<Restore>, Status>;

    /// Sets the last restore to `next` if it is `current`. Returns true if it is now `next`.
    async fn swap_restore(
        &self,
        current: Option<&Restore>,
        next: Option<&Restore>,
    ) -> Result<bool, Status>;

    /// Stores a job and its progress as a part of the unfinished `restore`. The job does not fire
    /// while that restore is unfinished.
    async fn import(&self, restore: &Restore, job: ExportedJob) -> Result<Import, Status>;

    /// Returns this replica's jobs that match `search`, whether or not they are in the memory of
    /// `dispatcher`. Returns `None` if they cannot be read.
    async fn search(&self, search: JobSearch, dispatcher: &DispatcherHandle) -> Option<JobList>;

    /// Returns this replica's share of an app's backlog, or `None` if the count could be too low.
    async fn backlog(&self, app: NamespacedName, dispatcher: &DispatcherHandle) -> Option<Share>;

    /// Streams the jobs on the volume of this replica, whose ID must be `id`. This works without a
    /// quorum. Fails with `FAILED_PRECONDITION` if the store has no such volume.
    async fn export_volume(&self, id: &str) -> Result<Export, Status>;

    /// Returns the gRPC services that the store offers to other replicas. Each service authorizes
    /// its callers.
    fn replica_services(&self) -> Routes;

    /// Returns the gRPC services that the store offers on the admin endpoint.
    fn admin_services(&self) -> Routes {
        Routes::default()
    }

    /// Returns the addresses of the known replicas that the [`Hosts`] omit.
    fn standbys(&self) -> Vec<String> {
        Vec::new()
    }

    /// Waits until the [`Hosts`] reflect what has happened before this call.
    async fn confirm_hosts(&self) {}

    /// Waits until this replica is cut off, so that the [`Hosts`] may be outdated. A store that
    /// withdraws the hosts in that case never returns. Call this once for each sidecar that follows
    /// the hosts.
    async fn isolated(&self) {
        std::future::pending::<()>().await;
    }

    /// Takes part in firing jobs until `stopping` is canceled, and then hands this replica's jobs
    /// over to the other replicas. Retries after every failure.
    async fn run(&self, subscribers: Subscribers, stopping: CancellationToken);
}

// === impl Subscribers ===

impl Subscribers {
    /// Directs all sidecars to one replica.
    pub(super) fn advertise(&self, address: &str) {
        let leader = Some(vec![address.to_owned()]);
        let replace = |hosts: &mut _| std::mem::replace(hosts, leader.clone()) != leader;
        self.hosts.send_if_modified(replace);
    }
}

/// Converts a job to the form that backups contain and that [`JobStore::import`] accepts.
pub(crate) fn exported(job: StoredJob) -> ExportedJob {
    ExportedJob {
        name: job.name,
        record: job.value,
        progress: job.counter.map_or_default(|counter| counter.value),
    }
}
