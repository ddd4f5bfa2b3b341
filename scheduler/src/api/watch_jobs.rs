//! The `WatchJobs` stream, on which a sidecar receives due jobs and reports their results.

use std::time::Duration;

use async_stream::try_stream;
use futures::{FutureExt, Stream};
use prost::Message;
use tokio::{task::unconstrained, time::sleep};
use tokio_util::sync::CancellationToken;
use tonic::{Status, Streaming};
use trilby_net::{Peer, Quota};
use trilby_proto::scheduler::v1::{
    WatchJobsRequest, WatchJobsRequestResult, WatchJobsRequestResultStatus, WatchJobsResponse,
    watch_jobs_request::WatchJobRequestType,
};
use trilby_scheduler_core::Outcome;

use super::{
    budgets::{Permit, Rejection, queue, tenant},
    caller::Caller,
    messages::{delivery, subscription, unknown, validate_actor_types},
};
use crate::{
    dispatcher::{DispatcherHandle, JobStream},
    limits::MemoryBounds,
    metrics::{Metrics, SidecarError},
    store::Hosts,
};

const KIB: usize = 1024;
/// The time after which the server closes a connection whose sidecar does not respond to a ping.
pub(crate) const PING_TIMEOUT: Duration = Duration::from_secs(5);

/// Memory overhead of each actor type or concurrency limit, in bytes. Its name and namespace
/// are counted separately.
const ENTRY_BYTES: usize = 128;

/// How long a sidecar takes to replace its streams after it has received a list of replicas.
const RECONNECTION_TIME: Duration = Duration::from_secs(1);

/// State shared by all `WatchJobs` streams.
#[derive(Clone, Debug)]
pub(super) struct Watcher {
    dispatcher: DispatcherHandle,
    hosts: Hosts,
    pub(super) metrics: Metrics,
    pub(super) stopping: CancellationToken,
    /// The size of each tenant's subscriptions, in KiB.
    subscriptions: Quota<String>,
    /// The size of the jobs that are being written to each tenant's streams, in KiB.
    deliveries: Quota<String>,
}

/// An open stream.
struct Session {
    jobs: JobStream,
    requests: Streaming<WatchJobsRequest>,
    /// The number of jobs that were sent and have no result yet.
    unacknowledged: usize,
    tenant: String,
    peer: Option<Peer>,
    _subscription: Permit,
}

// === impl Watcher ===

impl Watcher {
    pub(super) fn new(
        dispatcher: DispatcherHandle,
        hosts: Hosts,
        metrics: Metrics,
        stopping: CancellationToken,
        memory: MemoryBounds,
    ) -> Self {
        Self {
            dispatcher,
            hosts,
            metrics,
            stopping,
            subscriptions: Quota::new(memory.subscriptions / KIB),
            deliveries: Quota::new(memory.deliveries / KIB),
        }
    }

    /// Reads a sidecar's subscription from its first request and returns the stream of its due
    /// jobs. Each job comes with a permit that must be held until the job is sent.
    pub(super) fn watch(
        self,
        caller: Caller,
        peer: Option<Peer>,
        requests: Streaming<WatchJobsRequest>,
    ) -> impl Stream<Item = Result<(WatchJobsResponse, Permit), Status>> + Send {
        try_stream! {
            let stopping = self.stopping.clone();
            let opening = self.open(&caller, peer, requests);
            let opened = stopping.run_until_cancelled(opening).await;
            let mut session = opened.ok_or_else(closing)??;
            loop {
                let next = stopping.run_until_cancelled(self.next(&mut session)).await;
                yield next.ok_or_else(closing)??;
            }
        }
    }

    /// Waits for the next due job, and processes the sidecar's acknowledgments in the meantime.
    async fn next(&self, session: &mut Session) -> Result<(WatchJobsResponse, Permit), Status> {
        let Session {
            jobs,
            requests,
            unacknowledged,
            tenant,
            ..
        } = session;
        loop {
            // Wait before reading, because the stream can be dropped during any wait.
            let room = jobs.reserve().await;
            let (id, trigger) = tokio::select! {
                biased;
                request = requests.message() => {
                    let request = request.inspect_err(|_| self.metrics.error(SidecarError::Receive));
                    let (id, outcome) = job_result(request?)?;
                    *unacknowledged = unacknowledged.saturating_sub(1);
                    jobs.acknowledge(id, outcome, room);
                    continue;
                }
                job = jobs.next() => job.map_err(unknown)?,
            };
            let permit = queue(&self.deliveries, tenant, trigger.size() / KIB).await;
            let permit = permit.map_err(|Rejection(status)| status)?;
            if let Some(job) = jobs.claim(id, &trigger) {
                *unacknowledged += 1;
                return Ok((delivery(id, job).map_err(unknown)?, permit));
            }
        }
    }

    async fn open(
        &self,
        caller: &Caller,
        peer: Option<Peer>,
        mut requests: Streaming<WatchJobsRequest>,
    ) -> Result<Session, Status> {
        let first = requests
            .message()
            .await?
            .and_then(|request| request.watch_job_request_type);
        let Some(WatchJobRequestType::Initial(initial)) = first else {
            return Err(unknown("initial request is required on stream connection"));
        };
        let entries = initial.actor_types.len() + initial.concurrency_limits.len();
        let size = initial.encoded_len() + entries * (ENTRY_BYTES + initial.namespace.len());
        let address = peer.as_ref().map(|peer| peer.address().ip());
        let subscription = subscription(initial, address);
        let authorized = caller.authorize_stream(&subscription);
        authorized.inspect_err(|_| self.metrics.error(SidecarError::Authorization))?;
        validate_actor_types(subscription.actor_types.iter().map(String::as_str))?;
        let has_mtls = !matches!(caller, Caller::Plain);
        let tenant = tenant(&subscription.namespace, has_mtls).to_owned();
        let permit = self
            .subscriptions
            .try_take_many(tenant.clone(), size.div_ceil(KIB));
        let permit = permit.ok_or_else(|| {
            Status::resource_exhausted(format!(
                "the actor types that sidecars in namespace {tenant} subscribe to exceed the limit \
                 of {} MiB",
                self.subscriptions.limit() / KIB
            ))
        })?;
        outlast_reconnection(self.hosts.clone()).await;
        Ok(Session {
            jobs: self.dispatcher.open(subscription),
            requests,
            unacknowledged: 0,
            tenant,
            peer,
            _subscription: permit,
        })
    }
}

// === impl Session ===

impl Drop for Session {
    /// Reports the successes that have arrived but are unread, so that their jobs are not repeated.
    /// hyper drops a stream as soon as the sidecar resets it, even if it has unread requests.
    ///
    /// The other jobs are delivered again. A failure does not count against the job's retries here,
    /// because daprd also reports one for a job that its shutdown has canceled.
    fn drop(&mut self) {
        // hyper reports a failed keepalive like a cancellation, but only the latter has sent data.
        if self.peer.as_ref().map(Peer::silence) >= Some(PING_TIMEOUT) {
            self.jobs.mark_lost();
        }
        for _ in 0..self.unacknowledged {
            let request = unconstrained(self.requests.message()).now_or_never();
            match request.map(|request| job_result(request?)) {
                Some(Ok((id, Outcome::Success))) => {
                    self.jobs.acknowledge(id, Outcome::Success, None);
                }
                Some(Ok(_)) => {}
                Some(Err(_)) | None => return,
            }
        }
    }
}

/// Delays a stream that was opened before the replica had a list of replicas to advertise.
///
/// daprd replaces its streams when it receives that list, and cancels the jobs that it is running
/// (`pkg/runtime/scheduler/internal/watchhosts`). Those jobs would be delivered twice.
async fn outlast_reconnection(mut hosts: Hosts) {
    if hosts.borrow().is_none() {
        // An error means that the process is about to exit.
        let _ = hosts.wait_for(Option::is_some).await;
        sleep(RECONNECTION_TIME).await;
    }
}

/// Returns the delivery ID and the outcome that a request reports.
fn job_result(request: Option<WatchJobsRequest>) -> Result<(u64, Outcome), Status> {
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
    Ok((id, outcome))
}

fn closing() -> Status {
    unknown("server is closing")
}

#[cfg(test)]
mod tests {
    use tokio::{sync::watch, time::Instant};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_stream_from_before_the_list_of_replicas_is_delayed() {
        let hosts = watch::Sender::new(None);
        let start = Instant::now();
        let startup = Duration::from_secs(10);
        tokio::join!(outlast_reconnection(hosts.subscribe()), async {
            sleep(startup).await;
            hosts.send_replace(Some(Vec::new()));
        });
        outlast_reconnection(hosts.subscribe()).await;
        assert_eq!(start.elapsed(), startup + RECONNECTION_TIME);
    }
}
