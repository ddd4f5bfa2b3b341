//! Stores the jobs of a backup ([`trilby_scheduler_core::restore`]).
//!
//! All state of a restore is in the store, so each call can go to any replica.

use std::{convert::Infallible, time::Duration};

use async_stream::try_stream;
use futures::{
    StreamExt, TryStreamExt,
    future::ready,
    stream::{self, BoxStream},
};
use tokio::time::sleep;
use tonic::{Request, Response, Status};
use trilby_k8s::PodEvents;
use trilby_proto::backup::v1::{
    self as api, AbortRequest, AbortResponse, BeginRequest, BeginResponse, FinishResponse,
    ImportRequest, ImportResponse, restores_server::Restores,
};
use trilby_scheduler_core::{
    Restore, StoredJob, Version, Write, commit_queue::MAX_WRITES, engine::Change, name,
};

use super::deadline::in_time;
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
}

type RpcResult<T> = Result<Response<T>, Status>;

/// Reports a restore that is unfinished when this replica starts, or for longer than
/// [`CHECK_INTERVAL`]. Repeats the report.
pub(crate) async fn report_unfinished_restores(store: Store, pod_events: PodEvents) -> Infallible {
    let read = async || in_time(store.restore()).await.ok().flatten();
    let mut previous = read().await;
    loop {
        let current = read().await;
        if let Some(restore) = current.as_ref().filter(|_| current == previous) {
            events::restore_unfinished(&pod_events, &restore.source);
        }
        previous = current;
        sleep(CHECK_INTERVAL).await;
    }
}

fn running(restore: api::Restore) -> Restore {
    Restore {
        id: restore.id,
        source: restore.source,
        is_aborted: false,
    }
}

fn ended() -> Status {
    Status::aborted("another command has begun, finished or aborted a restore")
}

// === impl Restorer ===

impl Restorer {
    pub(super) fn new(store: Store) -> Self {
        Self { store }
    }

    /// Checks that the restore is possible, and records it unless the request is a dry run.
    async fn start(&self, request: BeginRequest) -> Result<Restore, Status> {
        for namespace in &request.empty_namespaces {
            if self.has_jobs(namespace).await? {
                return Err(Status::already_exists(format!(
                    "namespace {namespace} already has jobs"
                )));
            }
        }
        in_time(self.store.check_space(request.bytes)).await?;
        let restore = Restore {
            id: rand::random(),
            source: request.source,
            is_aborted: false,
        };
        if !request.dry_run {
            swap(&self.store, None, Some(&restore)).await?;
            tracing::info!(source = restore.source, "began a restore");
        }
        Ok(restore)
    }

    async fn has_jobs(&self, namespace: &str) -> Result<bool, Status> {
        let stored = name::of_namespace(namespace).map(|prefix| self.store.list(&prefix));
        let batches = stream::iter(stored).flatten();
        in_time(batches.try_any(|jobs| ready(!jobs.is_empty()))).await
    }
}

#[tonic::async_trait]
impl Restores for Restorer {
    type AbortStream = BoxStream<'static, Result<AbortResponse, Status>>;

    async fn begin(&self, request: Request<BeginRequest>) -> RpcResult<BeginResponse> {
        let request = request.into_inner();
        let unfinished = in_time(self.store.restore()).await?;
        let is_resumed = unfinished.is_some();
        let Restore { id, source, .. } = match unfinished {
            None => self.start(request).await?,
            Some(restore) if restore.is_aborted => {
                return Err(Status::failed_precondition(
                    "an earlier restore is being aborted; if `trilby scheduler abort-restore` is \
                     no longer running, run it again",
                ));
            }
            Some(restore) if restore.source != request.source => {
                return Err(Status::failed_precondition(format!(
                    "the restore of {} is unfinished; run it again with the same file and \
                     flags, or run `trilby scheduler abort-restore`",
                    restore.source
                )));
            }
            Some(restore) => restore,
        };
        Ok(Response::new(BeginResponse {
            restore: Some(api::Restore { id, source }),
            is_resumed,
        }))
    }

    async fn import(&self, request: Request<ImportRequest>) -> RpcResult<ImportResponse> {
        let ImportRequest { restore, jobs } = request.into_inner();
        let restore = running(restore.unwrap_or_default());
        let imports = stream::iter(jobs).map(|job| self.store.import(&restore, job));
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
        let restore = running(request.into_inner());
        // The swap alone would also succeed if the restore had been aborted completely.
        if in_time(self.store.restore()).await?.as_ref() != Some(&restore) {
            return Err(ended());
        }
        swap(&self.store, Some(&restore), None).await?;
        tracing::info!(source = restore.source, "finished a restore");
        Ok(Response::new(FinishResponse {}))
    }

    async fn abort(&self, request: Request<AbortRequest>) -> RpcResult<Self::AbortStream> {
        let dry_run = request.get_ref().dry_run;
        let store = self.store.clone();
        let restore = in_time(store.restore()).await?;
        let restore = restore.ok_or_else(|| Status::not_found("there is no unfinished restore"))?;
        let aborted = Restore {
            is_aborted: true,
            ..restore.clone()
        };
        if !dry_run {
            swap(&store, Some(&restore), Some(&aborted)).await?;
        }
        let responses = try_stream! {
            let mut response = AbortResponse { source: restore.source.clone(), jobs: 0 };
            let mut stored = store.list("");
            while let Some(mut jobs) = in_time(stored.try_next()).await? {
                jobs.retain(|job| restore.includes(&job.value));
                if !dry_run {
                    delete_unless_modified(&store, &jobs).await?;
                }
                response.jobs += jobs.len() as u64;
                yield response.clone();
            }
            if !dry_run {
                swap(&store, Some(&aborted), None).await?;
                tracing::info!(source = restore.source, "aborted a restore");
            }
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

async fn delete_unless_modified(store: &Store, jobs: &[StoredJob]) -> Result<(), Status> {
    let finish = |job: &StoredJob| Write {
        version: Version {
            revision: job.revision,
            name: job.name.as_str().into(),
        },
        change: Change::Finish,
    };
    for jobs in jobs.chunks(MAX_WRITES) {
        let writes: Vec<_> = jobs.iter().map(finish).collect();
        in_time(store.advance(&writes)).await?;
    }
    Ok(())
}
