//! The `WatchJobs` stream, on which a sidecar receives due jobs and reports their results.

use async_stream::try_stream;
use futures::Stream;
use prost::Message;
use tokio_util::sync::CancellationToken;
use tonic::{Status, Streaming};
use trilby_net::{Quota, Share};
use trilby_proto::scheduler::v1::{
    WatchJobsRequest, WatchJobsRequestResult, WatchJobsRequestResultStatus, WatchJobsResponse,
    watch_jobs_request::WatchJobRequestType,
};
use trilby_scheduler_core::Outcome;

use super::{
    caller::Caller,
    messages::{delivery, subscription, unknown},
};
use crate::{
    dispatcher::{Events, JobStream},
    metrics::{Metrics, SidecarError},
};

const KIB: usize = 1024;
/// Memory overhead of each actor type or concurrency limit, in bytes. The name is counted
/// separately.
const ENTRY_BYTES: usize = 128;

/// State shared by all `WatchJobs` streams.
#[derive(Clone, Debug)]
pub(super) struct Watcher {
    events: Events,
    pub(super) metrics: Metrics,
    pub(super) stopping: CancellationToken,
    subscriptions: Quota<String>,
}

// === impl Watcher ===

impl Watcher {
    /// Creates the state. The subscriptions of each namespace may take `subscription_bytes`.
    pub(super) fn new(
        events: Events,
        metrics: Metrics,
        stopping: CancellationToken,
        subscription_bytes: usize,
    ) -> Self {
        Self {
            events,
            metrics,
            stopping,
            subscriptions: Quota::new(subscription_bytes / KIB),
        }
    }

    /// Reads a sidecar's subscription from its first request and returns the stream of its due
    /// jobs.
    pub(super) fn watch(
        self,
        caller: Caller,
        mut requests: Streaming<WatchJobsRequest>,
    ) -> impl Stream<Item = Result<WatchJobsResponse, Status>> + Send {
        try_stream! {
            let stopping = self.stopping.clone();
            let opened = stopping.run_until_cancelled(self.open(&caller, &mut requests)).await;
            let (mut jobs, _share) = opened.ok_or_else(closing)??;
            loop {
                let next = stopping.run_until_cancelled(self.next(&mut jobs, &mut requests)).await;
                yield next.ok_or_else(closing)??;
            }
        }
    }

    /// Waits for the next due job, and processes the sidecar's acknowledgments in the meantime.
    async fn next(
        &self,
        jobs: &mut JobStream,
        requests: &mut Streaming<WatchJobsRequest>,
    ) -> Result<WatchJobsResponse, Status> {
        loop {
            tokio::select! {
                biased;
                request = requests.message() => {
                    let request = request.inspect_err(|_| self.metrics.error(SidecarError::Receive));
                    acknowledge(jobs, request?).await?;
                }
                job = jobs.next() => {
                    let (id, job) = job.map_err(unknown)?;
                    return delivery(id, job).map_err(unknown);
                }
            }
        }
    }

    async fn open(
        &self,
        caller: &Caller,
        requests: &mut Streaming<WatchJobsRequest>,
    ) -> Result<(JobStream, Share<String>), Status> {
        let first = requests
            .message()
            .await?
            .and_then(|request| request.watch_job_request_type);
        let Some(WatchJobRequestType::Initial(initial)) = first else {
            return Err(unknown("initial request is required on stream connection"));
        };
        let entries = initial.actor_types.len() + initial.concurrency_limits.len();
        let size = (initial.encoded_len() + entries * ENTRY_BYTES).div_ceil(KIB);
        let subscription = subscription(initial);
        let authorized = caller.authorize_stream(&subscription);
        authorized.inspect_err(|_| self.metrics.error(SidecarError::Authorization))?;
        let namespace = subscription.namespace.clone();
        let share = self.subscriptions.try_take_many(namespace, size);
        let share = share.ok_or_else(|| {
            Status::resource_exhausted(format!(
                "the actor types that sidecars in namespace {} subscribe to exceed the limit of \
                 {} MiB",
                subscription.namespace,
                self.subscriptions.limit() / KIB
            ))
        })?;
        Ok((self.events.open(subscription), share))
    }
}

async fn acknowledge(jobs: &JobStream, request: Option<WatchJobsRequest>) -> Result<(), Status> {
    let Some(request) = request else {
        return Err(Status::cancelled("context canceled"));
    };
    let Some(WatchJobRequestType::Result(result)) = request.watch_job_request_type else {
        return Err(unknown("expected a job result"));
    };
    let WatchJobsRequestResult { id, status } = result;
    let outcome = match WatchJobsRequestResultStatus::try_from(status) {
        Ok(WatchJobsRequestResultStatus::Success) => Outcome::Success,
        Ok(WatchJobsRequestResultStatus::Failed) => Outcome::Failed,
        Err(_) => return Err(unknown(format!("unknown job result status: {status}"))),
    };
    jobs.acknowledge(id, outcome).await;
    Ok(())
}

fn closing() -> Status {
    unknown("server is closing")
}
