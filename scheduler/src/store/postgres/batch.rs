//! Combines the writes that arrive during one commit into the next transaction.

use std::sync::Arc;

use tokio::sync::{mpsc::UnboundedReceiver, oneshot};
use tonic::Status;

use super::operation::{Operation, Reply};

/// A batch ends with the request that reaches this weight. Most operations weigh 1.
const MAX_WEIGHT: usize = 500;
/// A job weighs 1 more for each this many bytes, so that a batch has about 1 MiB.
const BYTES_PER_WEIGHT: usize = 2 * 1024;

/// Operations of one caller, and the sender of their replies.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) operations: Vec<Arc<Operation>>,
    /// Receives the replies to the first operations. The others were not executed.
    pub(super) replies: oneshot::Sender<Result<Vec<Reply>, Status>>,
}

impl Request {
    fn weight(&self) -> usize {
        let weights = self.operations.iter();
        weights
            .map(|operation| 1 + operation.bytes() / BYTES_PER_WEIGHT)
            .sum()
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
    // A slow transaction leaves out its last operations, so the calls of sidecars come first.
    batch.sort_by_key(|request| request.operations.len());
    Some(batch)
}
