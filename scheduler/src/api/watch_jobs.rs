//! The stream on which a sidecar gets due jobs and says how they went.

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
/// What the streams of a namespace may say that they take, all of them together, in KiB.
const MAX_SUBSCRIPTIONS_KIB: usize = 32 * KIB;
/// What an actor type or a limit takes beside its name.
const ENTRY_BYTES: usize = 128;

/// What a stream needs of the process.
#[derive(Clone, Debug)]
pub(super) struct Watcher {
    events: Events,
    pub(super) metrics: Metrics,
    pub(super) stopping: CancellationToken,
    subscriptions: Quota<String>,
}

// === impl Watcher ===

impl Watcher {
    pub(super) fn new(events: Events, metrics: Metrics, stopping: CancellationToken) -> Self {
        Self {
            events,
            metrics,
            stopping,
            subscriptions: Quota::new(MAX_SUBSCRIPTIONS_KIB),
        }
    }

    /// The jobs for a sidecar that begins to say what it takes.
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

    /// The next job; meanwhile it hears how others went.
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
                    let (id, job) = job.map_err(unknown)?.ok_or_else(closing)?;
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
            .and_then(|it| it.watch_job_request_type);
        let Some(WatchJobRequestType::Initial(initial)) = first else {
            return Err(unknown("initial request is required on stream connection"));
        };
        let entries = initial.actor_types.len() + initial.concurrency_limits.len();
        let size = (initial.encoded_len() + entries * ENTRY_BYTES).div_ceil(KIB);
        let subscription = subscription(initial);
        let authorized = caller.authorize_stream(&subscription);
        authorized.inspect_err(|_| self.metrics.error(SidecarError::Authorisation))?;
        let namespace = subscription.namespace.clone();
        let share = self.subscriptions.try_take_many(namespace, size);
        let share = share.ok_or_else(|| {
            Status::resource_exhausted(format!(
                "the streams of namespace {} name more than {} MiB of actor types",
                subscription.namespace,
                MAX_SUBSCRIPTIONS_KIB / KIB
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
        return Err(unknown("expected the result of a job"));
    };
    let WatchJobsRequestResult { id, status } = result;
    let outcome = match WatchJobsRequestResultStatus::try_from(status) {
        Ok(WatchJobsRequestResultStatus::Success) => Outcome::Success,
        Ok(WatchJobsRequestResultStatus::Failed) => Outcome::Failed,
        Err(_) => return Err(unknown(format!("unknown result of a job: {status}"))),
    };
    jobs.acknowledge(id, outcome).await;
    Ok(())
}

fn closing() -> Status {
    unknown("server is closing")
}
