//! The size limits and deadlines of the calls that carry jobs.

use std::time::Duration;

use prost::Message;
use tokio::time::timeout;
use tonic::Status;

use crate::format::MAX_JOB_BYTES;

/// The size at which a batch of jobs is complete, in bytes.
const BATCH_BYTES: usize = 1024 * 1024;
/// Maximum number of jobs in a batch, so that a batch of small jobs is also stored within seconds.
const BATCH_JOBS: usize = 2_000;
/// Maximum size of a message with one batch of jobs, in bytes.
pub const MAX_MESSAGE_BYTES: usize = MAX_JOB_BYTES + 2 * BATCH_BYTES;
/// Timeout for a response. It is longer than the time for which the scheduler waits for its store.
const TIMEOUT: Duration = Duration::from_mins(3);

/// Returns true if a batch with this number of jobs and bytes must be sent before it grows further.
pub fn is_full_batch(jobs: usize, bytes: usize) -> bool {
    jobs >= BATCH_JOBS || bytes >= BATCH_BYTES
}

/// Groups jobs into batches that each fit into one message.
pub fn batches<J: Message>(mut jobs: impl Iterator<Item = J>) -> impl Iterator<Item = Vec<J>> {
    std::iter::from_fn(move || {
        let mut batch = Vec::new();
        let mut bytes = 0;
        while !is_full_batch(batch.len(), bytes)
            && let Some(job) = jobs.next()
        {
            bytes += job.encoded_len();
            batch.push(job);
        }
        (!batch.is_empty()).then_some(batch)
    })
}

/// A call that failed. Unlike a [`Status`], it is displayed as a plain sentence.
#[derive(Debug, thiserror::Error)]
#[error("{}", describe(.0))]
pub struct CallError(pub Status);

/// Waits for a response, or for the next message of a stream.
///
/// # Errors
/// Fails if the call fails or the server sends nothing for three minutes.
pub async fn response<T>(call: impl Future<Output = Result<T, Status>>) -> Result<T, CallError> {
    let timed_out = |_| Status::deadline_exceeded("the server sent nothing for 3 minutes");
    let result = timeout(TIMEOUT, call).await.map_err(timed_out);
    result.flatten().map_err(CallError)
}

fn describe(status: &Status) -> String {
    match std::error::Error::source(status) {
        Some(cause) => format!("the connection was lost: {}", trilby_runtime::chain(cause)),
        None => status.message().to_owned(),
    }
}
