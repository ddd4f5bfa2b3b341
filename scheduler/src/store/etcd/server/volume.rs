//! Reports what this replica's volume holds, and exports its jobs if the replica has no quorum.

use std::{io, path::PathBuf, time::Duration};

use async_stream::try_stream;
use futures::{StreamExt, stream::BoxStream};
use jiff::Timestamp;
use tokio::{sync::mpsc, task::spawn_blocking, time::timeout};
use tonic::Status;
use trilby_proto::backup::v1::{
    DatabaseSummary, ExportResponse, Job, ReplicaReport, replica_report::State,
};
use trilby_runtime::now;
use trilby_scheduler_backup::batches;
use trilby_scheduler_core::etcd::recovery::count_due;

use super::{
    Peer,
    crash_loop::CrashLoop,
    data_dir,
    database::{Database, ReadError},
    last_quorum, origin, rebuild,
};

/// The longest pause between two responses of an export. Its client gives up on a silent stream.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);

/// The volume of this replica's etcd member.
#[derive(Clone, Debug)]
pub(crate) struct Volume {
    data: PathBuf,
    crash_loop: CrashLoop,
}

// === impl Volume ===

impl Volume {
    pub(crate) fn new(data: PathBuf, crash_loop: CrashLoop) -> Self {
        Self { data, crash_loop }
    }

    /// Returns true if nothing was ever committed to this volume.
    ///
    /// # Errors
    /// Returns an error if the volume cannot be read.
    pub(crate) fn is_new(&self) -> io::Result<bool> {
        data_dir::is_new(&self.data)
    }

    /// Returns the [`origin`] of the data, or `None` if the volume is new.
    ///
    /// # Errors
    /// Returns an error if the volume cannot be read.
    pub(crate) fn origin(&self) -> io::Result<Option<String>> {
        origin::read(&self.data)
    }

    /// Describes the volume of the replica `own`. Reads the whole database, unless the volume is
    /// new or `has_quorum` returns true.
    pub(crate) async fn inspect(
        &self,
        own: &Peer,
        has_quorum: impl Future<Output = bool>,
    ) -> ReplicaReport {
        let mut report = ReplicaReport::default();
        let state = if self.is_new().unwrap_or(false) {
            Ok(State::Empty)
        } else if has_quorum.await {
            Ok(State::HasQuorum)
        } else {
            self.describe_data(own, &mut report).await
        };
        match state {
            Ok(state) => report.set_state(state),
            Err(ReadError::Changed) => report.set_state(State::Changing),
            Err(error @ ReadError::Corrupt(_)) => {
                report.set_state(State::Corrupt);
                report.error = error.to_string();
            }
        }
        let volume = rustix::fs::statvfs(&self.data);
        report.free_bytes = volume.map_or(0, |size| size.f_bavail.saturating_mul(size.f_frsize));
        report.last_quorum = last_quorum::read(&self.data).map(Timestamp::as_second);
        report
    }

    /// Streams the jobs in the database. Their time is that of the last quorum, or the start of
    /// 1970 if that is unknown.
    pub(crate) fn export(&self) -> BoxStream<'static, Result<ExportResponse, Status>> {
        let time = last_quorum::read(&self.data).unwrap_or(Timestamp::UNIX_EPOCH);
        let data = self.data.clone();
        let (sender, mut receiver) = mpsc::channel(1);
        let reading = spawn_blocking(move || {
            // Sending fails if the client has disconnected.
            let send = |jobs: &mut dyn Iterator<Item = Job>| {
                batches(jobs).all(|batch| sender.blocking_send(batch).is_ok())
            };
            Database::open(&data)?.read_jobs(send)
        });
        let responses = try_stream! {
            let mut next = Some(Vec::new());
            while let Some(jobs) = next {
                yield ExportResponse {
                    jobs,
                    time: Some(time.as_second()),
                    ..ExportResponse::default()
                };
                let batch = timeout(KEEPALIVE_INTERVAL, receiver.recv()).await;
                next = batch.unwrap_or(Some(Vec::new()));
            }
            let read = reading.await.map_err(io::Error::from)?;
            read.map_err(|error| Status::data_loss(error.to_string()))?;
        };
        responses.boxed()
    }

    /// Adds the contents and the size of the data to `report`, and returns the member's state.
    async fn describe_data(
        &self,
        own: &Peer,
        report: &mut ReplicaReport,
    ) -> Result<State, ReadError> {
        let data = self.data.clone();
        let own = own.clone();
        let reading = spawn_blocking(move || summarize(&Database::open(&data)?, &own));
        let summary = reading.await.map_err(io::Error::from)??;
        // This fails if a starting etcd deletes a file.
        report.needed_bytes = rebuild::needed_bytes(&self.data).map_err(|error| {
            tracing::debug!(%error, "failed to measure the data directory");
            ReadError::Changed
        })?;
        report.database = Some(summary);
        Ok(if self.crash_loop.is_active() {
            State::EtcdFails
        } else {
            State::NoQuorum
        })
    }
}

fn summarize(database: &Database, own: &Peer) -> Result<DatabaseSummary, ReadError> {
    let mut summary = DatabaseSummary {
        revision: database.revision(),
        is_learner: !database.has_voter(own),
        voters: database.voters(),
        ..DatabaseSummary::default()
    };
    let now = now();
    database.read_jobs(|jobs| {
        for job in jobs {
            summary.jobs += 1;
            let due = &mut summary.due_deliveries;
            count_due(due, &job.record, &job.progress, now);
        }
    })?;
    Ok(summary)
}
