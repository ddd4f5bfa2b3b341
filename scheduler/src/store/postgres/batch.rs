//! Combines the writes that arrive during one commit into the next transaction.

use tokio::sync::{mpsc::UnboundedReceiver, oneshot};
use tonic::Status;

use super::operation::{Operation, Reply};

/// A batch ends with the request that reaches this weight. Most operations weigh 1.
const MAX_WEIGHT: usize = 500;
/// A job weighs 1 more for each this many bytes, so that a batch has about 1 MiB.
const BYTES_PER_WEIGHT: usize = 2 * 1024;
/// The weight of an operation that deletes a range of jobs. Most ranges are empty.
const RANGE_WEIGHT: usize = 25;

/// Operations of one caller, and the sender of their results.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) operations: Vec<Operation>,
    pub(super) replies: oneshot::Sender<Result<Vec<Reply>, Status>>,
}

impl Request {
    /// Returns true if the request makes the database larger.
    pub(super) fn adds_jobs(&self) -> bool {
        self.operations.iter().any(|one| one.bytes() > 0)
    }

    fn weight(&self) -> usize {
        let weight = |one: &Operation| {
            let base = if one.is_range() { RANGE_WEIGHT } else { 1 };
            base + one.bytes() / BYTES_PER_WEIGHT
        };
        self.operations.iter().map(weight).sum()
    }
}

/// Waits for requests, and returns as many as fit into one transaction. Skips the requests whose
/// callers have given up, so the batch can be empty. This function is cancel safe.
pub(super) async fn next(requests: &mut UnboundedReceiver<Request>) -> Option<Vec<Request>> {
    let mut next = Some(requests.recv().await?);
    let mut batch = Vec::new();
    let mut weight = 0;
    while let Some(request) = next {
        if !request.replies.is_closed() {
            weight += request.weight();
            batch.push(request);
        }
        next = (weight < MAX_WEIGHT)
            .then(|| requests.try_recv().ok())
            .flatten();
    }
    Some(batch)
}
