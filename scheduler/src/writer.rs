//! Writes jobs and their progress to etcd, with many writes per transaction.
//!
//! [`CommitQueue`] forms the groups of writes. Each write is a nested transaction with its own
//! conditions, so it succeeds or fails independently. If etcd rejects a whole group, each caller
//! resends its write separately and receives its own error.

mod progress;

use std::{sync::Arc, time::Duration};

use futures::{StreamExt, stream::FuturesUnordered};
use prost::Message;
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, sleep_until},
};
use tonic::{Code, Status};
use trilby_proto::etcd::{RequestOp, ResponseOp, TxnRequest, TxnResponse};
use trilby_runtime::Backoff;
use trilby_scheduler_core::{
    Event, Write,
    commit_queue::{CommitQueue, Group, MAX_WRITES, Ticket},
};

use crate::{
    dispatcher::Events,
    etcd::{
        Client,
        request::{has_put, nested, nested_response},
    },
    group_commit::{self, GroupCommit},
};

/// Maximum number of concurrent transactions that store job progress. A higher limit would put
/// fewer jobs into each transaction.
const MAX_PROGRESS_TRANSACTIONS: usize = 4;
/// Maximum number of job writes that wait for room in the [`CommitQueue`]. Callers block while this
/// limit is reached.
const MAX_WAITING: usize = 256;
/// Minimum and maximum backoff before a rejected progress write is retried.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(10)];

/// The task that groups writes into transactions and sends them to etcd.
#[derive(Debug)]
pub(crate) struct Writer {
    transactions: Transactions,
    queue: CommitQueue<JobWrite>,
    jobs: mpsc::Receiver<JobWrite>,
}

/// Submits writes of single jobs to the [`Writer`].
#[derive(Clone, Debug)]
pub(crate) struct JobWriter {
    etcd: Client,
    group_commit: GroupCommit,
    jobs: mpsc::Sender<JobWrite>,
}

/// Specifies whether a write may share its transaction with other writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Commit {
    Grouped,
    Alone,
}

#[derive(Debug)]
struct JobWrite {
    name: Arc<str>,
    transaction: TxnRequest,
    reply: oneshot::Sender<Reply>,
}

#[derive(Debug)]
struct Reply {
    /// The response to the write, or `None` if etcd rejected the group.
    response: Option<TxnResponse>,
    /// True if an attempt got no response and may therefore have been applied.
    is_in_doubt: bool,
}

/// Executes groups of writes, and reports the results to the callers and the dispatcher.
#[derive(Debug)]
struct Transactions {
    etcd: Client,
    events: Events,
}

// === impl Writer ===

impl Writer {
    /// Creates a writer that stores the progress of about `workers` jobs concurrently.
    pub(crate) fn new(
        etcd: Client,
        group_commit: GroupCommit,
        events: &Events,
        workers: u32,
    ) -> (Self, JobWriter) {
        let (sender, jobs) = mpsc::channel(MAX_WAITING);
        let slots = (workers as usize / MAX_WRITES).clamp(1, MAX_PROGRESS_TRANSACTIONS);
        let writer = Self {
            transactions: Transactions {
                etcd: etcd.clone(),
                events: events.source(),
            },
            queue: CommitQueue::new(slots),
            jobs,
        };
        let job_writer = JobWriter {
            etcd,
            group_commit,
            jobs: sender,
        };
        (writer, job_writer)
    }

    /// Runs until the dispatcher has stopped and all of its writes are stored.
    pub(crate) async fn run(mut self, mut progress: mpsc::UnboundedReceiver<Write>) {
        let (mut jobs, mut writes, start) = (Vec::new(), Vec::new(), Instant::now());
        let (mut running, mut is_open) = (FuturesUnordered::new(), true);
        loop {
            let now = start.elapsed();
            for write in writes.drain(..) {
                self.queue.push_progress(now, write);
            }
            for job in jobs.drain(..) {
                let JobWrite { name, .. } = &job;
                self.queue
                    .push_job(now, Arc::clone(name), job.transaction.encoded_len(), job);
            }
            while let Some(group) = self.queue.pop(now) {
                running.push(self.transactions.commit(group));
            }
            let (deadline, room) = (self.queue.deadline(), self.queue.room());
            tokio::select! {
                count = progress.recv_many(&mut writes, MAX_WRITES), if is_open => is_open = count > 0,
                1.. = self.jobs.recv_many(&mut jobs, room), if is_open => {}
                Some(ticket) = running.next() => self.queue.complete(start.elapsed(), ticket),
                () = sleep_until(start + deadline.unwrap_or_default()), if deadline.is_some() => {}
                else => return,
            }
        }
    }
}

// === impl JobWriter ===

impl JobWriter {
    /// Executes a transaction for a single job, whose composed name is `name`. Gives the same
    /// guarantees as [`Client::transact_fenced`]. Returns the response, and a flag that is true if
    /// an attempt got no response.
    ///
    /// # Errors
    /// Returns an error if etcd rejects the transaction.
    pub(crate) async fn transact(
        &self,
        name: &str,
        transaction: TxnRequest,
        commit: Commit,
    ) -> Result<(TxnResponse, bool), Status> {
        let mut is_in_doubt = false;
        let is_small = transaction.encoded_len() <= CommitQueue::<JobWrite>::MAX_JOB_BYTES;
        if commit == Commit::Grouped && is_small && self.group_commit.is_enabled() {
            let reply = self.submit(name, transaction.clone()).await;
            is_in_doubt = reply.is_in_doubt;
            if let Some(response) = reply.response {
                return Ok((response, is_in_doubt));
            }
        }
        let attempt = || transaction.clone();
        let response = self.etcd.transact_fenced(attempt, &mut is_in_doubt).await?;
        Ok((response, is_in_doubt))
    }

    async fn submit(&self, name: &str, transaction: TxnRequest) -> Reply {
        let (reply, receiver) = oneshot::channel();
        let write = JobWrite {
            name: name.into(),
            transaction,
            reply,
        };
        // The writer stops before the API does, possibly with this write in flight.
        let is_in_doubt = self.jobs.send(write).await.is_ok();
        receiver.await.unwrap_or(Reply {
            response: None,
            is_in_doubt,
        })
    }
}

// === impl JobWrite ===

impl JobWrite {
    /// Returns the write as a nested transaction, or an empty transaction if the client has
    /// canceled the request. Such a client may have repeated the write on another replica.
    /// Resending the canceled write could then restore a job that has already finished.
    fn operation(&self) -> RequestOp {
        if self.reply.is_closed() {
            return nested(TxnRequest::default());
        }
        nested(self.transaction.clone())
    }
}

// === impl Transactions ===

impl Transactions {
    async fn commit(&self, group: Group<JobWrite>) -> Ticket {
        let with_jobs = self.commit_jobs(group.jobs, &group.progress).await;
        if group.progress.is_empty() {
            return group.ticket;
        }
        let response = match with_jobs {
            Some(response) => response,
            None => self.commit_progress(&group.progress).await,
        };
        let revision = response.header.unwrap_or_default().revision;
        for (write, response) in group.progress.into_iter().zip(response.responses) {
            let result = progress::result(response, revision);
            self.events.send(Event::Written { write, result }).await;
        }
        group.ticket
    }

    /// Stores `jobs` and `progress` in one transaction, and replies to the callers that submitted
    /// the jobs. Returns the response to the progress writes, or `None` if the progress has not
    /// been stored yet.
    async fn commit_jobs(&self, jobs: Vec<JobWrite>, progress: &[Write]) -> Option<TxnResponse> {
        if jobs.is_empty() {
            return None;
        }
        let mut is_in_doubt = false;
        let attempt = || transaction(&jobs, progress);
        let response = self.etcd.transact_fenced(attempt, &mut is_in_doubt).await;
        // tonic returns `OUT_OF_RANGE` for an oversized response, after etcd has applied the group.
        is_in_doubt |= response
            .as_ref()
            .is_err_and(|status| status.code() == Code::OutOfRange);
        let mut response = response.ok().filter(|response| response.succeeded);
        let header = response.as_ref().and_then(|response| response.header);
        let mut responses = take_first(response.as_mut(), jobs.len()).into_iter();
        for job in jobs {
            let response = responses.next().and_then(nested_response);
            // The client may have canceled the request.
            let _ = job.reply.send(Reply {
                response: response.map(|response| TxnResponse { header, ..response }),
                is_in_doubt,
            });
        }
        response
    }

    /// Stores job progress. Retries indefinitely, because a job cannot fire again until its
    /// progress is stored. Each operation is conditional, so a delayed attempt has no effect.
    async fn commit_progress(&self, progress: &[Write]) -> TxnResponse {
        let mut backoff = Backoff::new(RETRY_INTERVALS[0], RETRY_INTERVALS[1]);
        loop {
            match self.etcd.transact(transaction(&[], progress)).await {
                Ok(response) => return response,
                Err(status) => tracing::error!(%status, "failed to store job progress; retrying"),
            }
            backoff.wait().await;
        }
    }
}

/// Returns one transaction for all writes. In its response, the results for `jobs` come before the
/// results for `progress`.
fn transaction(jobs: &[JobWrite], progress: &[Write]) -> TxnRequest {
    let operations = jobs.iter().map(JobWrite::operation);
    let operations = operations.chain(progress.iter().map(progress::operation));
    let transaction = TxnRequest {
        success: operations.collect(),
        ..TxnRequest::default()
    };
    if jobs.iter().any(|job| has_put(&job.transaction)) {
        return group_commit::guard(transaction);
    }
    transaction
}

/// Removes and returns the responses to the first `count` operations.
fn take_first(response: Option<&mut TxnResponse>, count: usize) -> Vec<ResponseOp> {
    response.map_or_else(Vec::new, |TxnResponse { responses, .. }| {
        responses.drain(..count.min(responses.len())).collect()
    })
}

#[cfg(test)]
pub(crate) mod tests;
