//! Stores the progress of jobs: many jobs per transaction, and several transactions at once.

use std::time::Duration;

use futures::{StreamExt, stream::FuturesUnordered};
use process::Backoff;
use prost::Message;
use proto::etcd::{RequestOp, ResponseOp, TxnRequest, TxnResponse, compare::TargetUnion};
use scheduler_core::{
    Event, Write, WriteQueue, WriteResult,
    engine::Change,
    name::{COUNTERS, JOBS},
};
use tokio::sync::mpsc::UnboundedReceiver;

use crate::{
    dispatcher::Events,
    etcd::{
        Client,
        request::{delete, expect, first_key, get, nested, nested_response, put},
    },
    jobs::stored_counter,
};

/// The number of jobs per transaction. An external etcd allows 128 operations by default.
const BATCH: usize = 100;
/// The most concurrent transactions. With more, each would hold fewer jobs.
const MAX_TRANSACTIONS: usize = 4;
/// The shortest and the longest pause before a rejected transaction is retried.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(10)];

/// Executes the writes of the dispatcher and reports their results to it.
#[derive(Debug)]
pub(crate) struct Writer {
    etcd: Client,
    events: Events,
    transactions: usize,
}

// === impl Writer ===

impl Writer {
    /// Creates a writer that stores the progress of about `jobs` jobs at once.
    pub(crate) fn new(etcd: Client, events: &Events, jobs: u32) -> Self {
        Self {
            etcd,
            events: events.source(),
            transactions: (jobs as usize / BATCH).clamp(1, MAX_TRANSACTIONS),
        }
    }

    /// Runs until the dispatcher has stopped and all of its writes are stored.
    pub(crate) async fn run(self, mut writes: UnboundedReceiver<Write>) {
        let (mut queue, mut received) = (WriteQueue::default(), Vec::new());
        let mut running = FuturesUnordered::new();
        loop {
            while running.len() < self.transactions && !queue.is_empty() {
                running.push(self.store(queue.batch(BATCH)));
            }
            tokio::select! {
                1.. = writes.recv_many(&mut received, BATCH * MAX_TRANSACTIONS) => {
                    received.drain(..).for_each(|write| queue.push(write));
                }
                Some(()) = running.next() => {}
                else => return,
            }
        }
    }

    async fn store(&self, batch: Vec<Write>) {
        let response = self.transact(TxnRequest {
            success: batch.iter().map(operation).collect(),
            ..TxnRequest::default()
        });
        let response = response.await;
        let revision = response.header.unwrap_or_default().revision;
        for (write, response) in batch.into_iter().zip(response.responses) {
            let result = result(response, revision);
            self.events.send(Event::Written { write, result }).await;
        }
    }

    /// Retries without limit, because a job waits until its progress is stored. Each operation is
    /// conditional, so a late attempt has no effect.
    async fn transact(&self, transaction: TxnRequest) -> TxnResponse {
        let mut backoff = Backoff::new(RETRY_INTERVALS[0], RETRY_INTERVALS[1]);
        loop {
            match self.etcd.transact(transaction.clone()).await {
                Ok(response) => return response,
                Err(status) => tracing::error!(%status, "failed to store job progress; retrying"),
            }
            backoff.wait().await;
        }
    }
}

fn operation(write: &Write) -> RequestOp {
    let name = &write.version.name;
    let (job, counter_key) = (format!("{JOBS}{name}"), format!("{COUNTERS}{name}"));
    let job_is_unmodified = expect(
        job.clone(),
        TargetUnion::ModRevision(write.version.revision),
    );
    let success = match write.change {
        Change::Count { counter, replaces } => vec![nested(TxnRequest {
            compare: vec![expect(
                counter_key.clone(),
                TargetUnion::ModRevision(replaces),
            )],
            success: vec![put(counter_key.clone(), counter.encode_to_vec(), 0)],
            failure: vec![get(counter_key)],
        })],
        Change::Finish => vec![delete(counter_key), delete(job)],
    };
    nested(TxnRequest {
        compare: vec![job_is_unmodified],
        success,
        failure: Vec::new(),
    })
}

/// Interprets the response to an [`operation`].
fn result(response: ResponseOp, revision: i64) -> WriteResult {
    let Some(job) = nested_response(response).filter(|job| job.succeeded) else {
        return WriteResult::JobModified;
    };
    match job.responses.into_iter().find_map(nested_response) {
        Some(counter) if !counter.succeeded => {
            WriteResult::CounterModified(first_key(counter).map(stored_counter))
        }
        _ => WriteResult::Applied { revision },
    }
}

#[cfg(test)]
mod tests {
    use scheduler_core::{Version, record::Counter};

    use super::*;
    use crate::etcd::with_test_store;

    async fn execute(etcd: &Client, revision: i64, change: Change) -> WriteResult {
        let name = "a".into();
        let version = Version { revision, name };
        let transaction = TxnRequest {
            success: vec![operation(&Write { version, change })],
            ..TxnRequest::default()
        };
        let mut response = etcd.transact(transaction).await.unwrap();
        result(
            response.responses.remove(0),
            response.header.unwrap().revision,
        )
    }

    #[tokio::test]
    async fn late_writes_change_nothing() {
        with_test_store(async |etcd| {
            etcd.apply(vec![put("dapr/jobs/a", "job", 0)])
                .await
                .unwrap();
            let job = etcd.revision().await.unwrap();
            let count = |count| Change::Count {
                counter: Counter {
                    count,
                    ..Counter::default()
                },
                replaces: 0,
            };
            let applied = WriteResult::Applied { revision: job + 1 };
            assert_eq!(execute(&etcd, job, count(9)).await, applied);
            let counter = async || etcd.get("dapr/counters/a".into()).await.unwrap();
            let stored = counter().await;

            let conflict = WriteResult::CounterModified(stored.clone().map(stored_counter));
            assert_eq!(execute(&etcd, job, count(1)).await, conflict);
            let older_version = execute(&etcd, job - 1, Change::Finish).await;
            assert_eq!(older_version, WriteResult::JobModified);
            assert_eq!(counter().await, stored);
        })
        .await;
    }
}
