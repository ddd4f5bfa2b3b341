//! Stores the jobs of a backup ([`trilby_scheduler_core::restore`]).
//!
//! All state of a restore is in the store, so each call can go to any replica.

use std::{collections::BTreeSet, time::Duration};

use async_stream::try_stream;
use futures::{
    StreamExt, TryStreamExt,
    stream::{self, BoxStream},
};
use tokio::time::sleep;
use tonic::{Request, Response, Status};
use trilby_k8s::PodEvents;
use trilby_proto::backup::v1::{
    self as api, AbortResponse, BeginRequest, BeginResponse, FinishResponse, ImportRequest,
    ImportResponse, InspectRequest, InspectResponse, JobSummary, ScanRequest, ScanResponse,
    restores_server::Restores,
};
use trilby_runtime::now;
use trilby_scheduler_backup::batches;
use trilby_scheduler_core::{
    Restore, StoredJob, Version, Write,
    commit_queue::MAX_WRITES,
    engine::Change,
    name,
    restore::{id_of, plan::progress},
    usage::size,
};

use super::{deadline::in_time, pause::Pause};
use crate::{
    events,
    store::{Import, Store},
};

/// Number of jobs of one request that are stored concurrently. A higher number would delay the jobs
/// of running apps.
const CONCURRENCY: usize = 64;
/// Interval between checks for an unfinished restore.
const CHECK_INTERVAL: Duration = Duration::from_mins(10);

/// Implementation of the `Restores` gRPC service.
#[derive(Debug)]
pub(super) struct Restorer {
    store: Store,
    installation: String,
    pause: Pause,
}

type RpcResult<T> = Result<Response<T>, Status>;

/// Reports a restore that is unfinished when this replica starts, or for longer than
/// [`CHECK_INTERVAL`]. Repeats the report.
pub(crate) async fn report_unfinished_restores(store: Store, pod_events: PodEvents) -> ! {
    let read = async || {
        let last = in_time(store.restore()).await;
        let last =
            last.inspect_err(|status| tracing::debug!(%status, "failed to read the last restore"));
        last.ok()?.filter(Restore::is_unfinished)
    };
    let mut previous = read().await;
    loop {
        let current = read().await;
        if current == previous
            && let Some(restore) = &current
        {
            events::restore_unfinished(&pod_events, &restore.source);
        }
        previous = current;
        sleep(CHECK_INTERVAL).await;
    }
}

fn from_api(restore: api::Restore) -> Restore {
    Restore {
        id: restore.id,
        source: restore.source,
        is_aborted: restore.is_aborted,
        is_replacing: restore.is_replacing,
        finished_at: restore.finished_at,
    }
}

fn to_api(restore: Restore) -> api::Restore {
    api::Restore {
        id: restore.id,
        source: restore.source,
        is_aborted: restore.is_aborted,
        is_replacing: restore.is_replacing,
        finished_at: restore.finished_at,
    }
}

fn summary(job: StoredJob) -> JobSummary {
    let counter = progress(&job.value, &job.counter.unwrap_or_default().value);
    JobSummary {
        revision: job.revision,
        partition_id: counter.job_partition_id,
        ticks: counter.count,
        bytes: size(&job.name, &job.value) as u64,
        restore_id: id_of(&job.value),
        name: job.name,
    }
}

fn ended() -> Status {
    Status::aborted("another command has begun, finished or aborted a restore")
}

/// Checks that a restore of `source` may continue the unfinished restore.
fn check_resumable(unfinished: &Restore, source: &str) -> Result<(), Status> {
    if unfinished.is_aborted {
        return Err(Status::failed_precondition(
            "an earlier restore is being aborted; if `trilby scheduler abort-restore` is no \
             longer running, run it again",
        ));
    }
    if unfinished.source != source {
        return Err(Status::failed_precondition(format!(
            "the restore of {} is unfinished; run it again with the same file and flags, or run \
             `trilby scheduler abort-restore`",
            unfinished.source
        )));
    }
    Ok(())
}

// === impl Restorer ===

impl Restorer {
    pub(super) fn new(store: Store, installation: String, pause: Pause) -> Self {
        Self {
            store,
            installation,
            pause,
        }
    }

    /// Fails unless the store's last restore is `expected`.
    async fn check_current(&self, expected: &Restore) -> Result<(), Status> {
        let is_current = in_time(self.store.restore()).await?.as_ref() == Some(expected);
        is_current.then_some(()).ok_or_else(ended)
    }
}

#[tonic::async_trait]
impl Restores for Restorer {
    type AbortStream = BoxStream<'static, Result<AbortResponse, Status>>;
    type ScanStream = BoxStream<'static, Result<ScanResponse, Status>>;

    async fn inspect(&self, _: Request<InspectRequest>) -> RpcResult<InspectResponse> {
        self.pause.check().await?;
        Ok(Response::new(InspectResponse {
            installation: self.installation.clone(),
            restore: in_time(self.store.restore()).await?.map(to_api),
        }))
    }

    async fn scan(&self, request: Request<ScanRequest>) -> RpcResult<Self::ScanStream> {
        let namespaces = request.get_ref().namespaces.iter();
        let mut prefixes: BTreeSet<_> =
            namespaces.flat_map(|one| name::of_namespace(one)).collect();
        if prefixes.is_empty() {
            prefixes.insert(String::new());
        }
        let store = self.store.clone();
        let mut stored = stream::iter(prefixes).flat_map(move |prefix| store.export(&prefix));
        let responses = try_stream! {
            while let Some(jobs) = in_time(stored.try_next()).await? {
                for jobs in batches(jobs.into_iter().map(summary)) {
                    yield ScanResponse { jobs };
                }
            }
        };
        Ok(Response::new(responses.boxed()))
    }

    async fn begin(&self, request: Request<BeginRequest>) -> RpcResult<BeginResponse> {
        let request = request.into_inner();
        let last = in_time(self.store.restore()).await?;
        let unfinished = last.clone().filter(Restore::is_unfinished);
        if let Some(unfinished) = &unfinished {
            check_resumable(unfinished, &request.source)?;
        }
        if request.bytes > 0 {
            in_time(self.store.check_space(request.bytes)).await?;
        }
        let is_resumed = unfinished.is_some();
        let restore = unfinished.unwrap_or_else(|| Restore {
            id: rand::random(),
            source: request.source,
            is_replacing: request.is_replacing,
            ..Restore::default()
        });
        if !is_resumed && !request.dry_run {
            swap(&self.store, last.as_ref(), Some(&restore)).await?;
            tracing::info!(source = restore.source, "began a restore");
        }
        Ok(Response::new(BeginResponse {
            restore: Some(to_api(restore)),
            is_resumed,
        }))
    }

    async fn import(&self, request: Request<ImportRequest>) -> RpcResult<ImportResponse> {
        let request = request.into_inner();
        let restore = from_api(request.restore.unwrap_or_default());
        let sizes = request.jobs.iter().map(|job| size(&job.name, &job.record));
        let freed = request.obsolete.iter().map(|job| job.bytes).sum();
        let growth = (sizes.sum::<usize>() as u64).saturating_sub(freed);
        if growth > 0 {
            in_time(self.store.check_space(growth)).await?;
        }
        if !request.obsolete.is_empty() {
            self.check_current(&restore).await?;
            delete_unless_modified(&self.store, &request.obsolete).await?;
        }
        let imports = stream::iter(request.jobs).map(|job| self.store.import(&restore, job));
        let mut results = imports.buffer_unordered(CONCURRENCY);
        let mut skipped = 0;
        while let Some(result) = in_time(results.try_next()).await? {
            match result {
                Import::Stored => {}
                Import::NameTaken => skipped += 1,
                Import::RestoreEnded => return Err(ended()),
            }
        }
        Ok(Response::new(ImportResponse { skipped }))
    }

    async fn finish(&self, request: Request<api::Restore>) -> RpcResult<FinishResponse> {
        let restore = from_api(request.into_inner());
        let finished = Restore {
            finished_at: Some(now().as_second()),
            ..restore.clone()
        };
        swap(&self.store, Some(&restore), Some(&finished)).await?;
        tracing::info!(source = restore.source, "finished a restore");
        Ok(Response::new(FinishResponse {}))
    }

    async fn abort(&self, request: Request<api::Restore>) -> RpcResult<Self::AbortStream> {
        let restore = from_api(request.into_inner());
        let aborted = Restore {
            is_aborted: true,
            ..restore.clone()
        };
        let store = self.store.clone();
        swap(&store, Some(&restore), Some(&aborted)).await?;
        let responses = try_stream! {
            let mut response = AbortResponse::default();
            let mut stored = store.export("");
            while let Some(mut jobs) = in_time(stored.try_next()).await? {
                jobs.retain(|job| restore.includes(&job.value));
                let jobs: Vec<_> = jobs.into_iter().map(summary).collect();
                delete_unless_modified(&store, &jobs).await?;
                response.jobs += jobs.len() as u64;
                yield response;
            }
            swap(&store, Some(&aborted), None).await?;
            tracing::info!(source = restore.source, "aborted a restore");
        };
        Ok(Response::new(responses.boxed()))
    }
}

async fn swap(
    store: &Store,
    current: Option<&Restore>,
    next: Option<&Restore>,
) -> Result<(), Status> {
    let is_swapped = in_time(store.swap_restore(current, next)).await?;
    is_swapped.then_some(()).ok_or_else(ended)
}

async fn delete_unless_modified(store: &Store, jobs: &[JobSummary]) -> Result<(), Status> {
    let finish = |job: &JobSummary| Write {
        version: Version {
            revision: job.revision,
            name: job.name.as_str().into(),
        },
        change: Change::Finish,
    };
    for jobs in jobs.chunks(MAX_WRITES) {
        let writes: Vec<_> = jobs.iter().map(finish).collect();
        if in_time(store.advance(&writes)).await?.contains(&None) {
            return Err(Status::unavailable(
                "the store refused to delete a job; check the scheduler's log and the locks in the \
                 database",
            ));
        }
    }
    Ok(())
}
