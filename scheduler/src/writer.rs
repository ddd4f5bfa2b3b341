//! Stores the progress of jobs in batches, which [`CommitQueue`] forms.

use std::time::Duration;

use futures::{StreamExt, stream::FuturesUnordered};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep_until},
};
use trilby_runtime::Backoff;
use trilby_scheduler_core::{
    Event, Write, WriteResult,
    commit_queue::{CommitQueue, MAX_WRITES, RetryQueue},
};

use crate::{dispatcher::DispatcherHandle, store::Store};

/// Maximum number of concurrent transactions. A higher limit would put fewer jobs into each
/// transaction.
const MAX_TRANSACTIONS: usize = 4;
/// Minimum and maximum backoff before a rejected transaction is retried.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(10)];

/// The task that stores job progress and reports the results to the dispatcher.
#[derive(Debug)]
pub(crate) struct Writer {
    store: Store,
    dispatcher: DispatcherHandle,
    max_transactions: usize,
}

// === impl Writer ===

impl Writer {
    /// Creates a writer that stores the progress of about `workers` jobs concurrently.
    pub(crate) fn new(store: Store, dispatcher: &DispatcherHandle, workers: u32) -> Self {
        Self {
            store,
            dispatcher: dispatcher.source(),
            max_transactions: (workers as usize / MAX_WRITES).clamp(1, MAX_TRANSACTIONS),
        }
    }

    /// Runs until the dispatcher has stopped and all of its writes are stored.
    pub(crate) async fn run(self, mut progress: mpsc::UnboundedReceiver<Write>) {
        let start = Instant::now();
        let mut queue = CommitQueue::new(self.max_transactions);
        let mut retries = RetryQueue::default();
        let mut received = Vec::new();
        let mut running = FuturesUnordered::new();
        let mut retrying = FuturesUnordered::new();
        let mut is_open = true;
        loop {
            let now = start.elapsed();
            for write in received.drain(..) {
                queue.push(now, write);
            }
            while let Some(writes) = queue.pop(now) {
                running.push(self.commit(writes));
            }
            retrying.extend(retries.pop(now).map(|writes| self.commit(writes)));
            let deadline = queue.deadline().into_iter().chain(retries.deadline()).min();
            tokio::select! {
                count = progress.recv_many(&mut received, MAX_WRITES), if is_open => is_open = count > 0,
                Some(refused) = running.next() => {
                    queue.complete();
                    retries.push(refused);
                }
                Some(refused) = retrying.next() => retries.complete(start.elapsed(), refused),
                () = sleep_until(start + deadline.unwrap_or_default()), if deadline.is_some() => {}
                else => return,
            }
        }
    }

    /// Stores writes in one transaction, and returns those that the store has refused.
    async fn commit(&self, writes: Vec<Write>) -> Vec<Write> {
        let results = self.advance(&writes).await;
        let mut refused = Vec::new();
        for (write, result) in writes.into_iter().zip(results) {
            match result {
                Some(result) => self.dispatcher.send(Event::Written { write, result }).await,
                None => refused.push(write),
            }
        }
        refused
    }

    /// Retries indefinitely, because a job cannot fire again until its progress is stored. Each
    /// write is conditional, so a delayed attempt has no effect.
    async fn advance(&self, writes: &[Write]) -> Vec<Option<WriteResult>> {
        let mut backoff = Backoff::new(RETRY_INTERVALS[0], RETRY_INTERVALS[1]);
        loop {
            match self.store.advance(writes).await {
                Ok(results) => return results,
                Err(status) => tracing::error!(%status, "failed to store job progress; retrying"),
            }
            backoff.wait().await;
        }
    }
}
