//! Submits operations to the session, and repeats those that were left out or found a lock.

use std::{sync::Arc, time::Duration};

use tokio::{
    sync::{mpsc::UnboundedSender, oneshot},
    time::{Instant, sleep},
};
use tonic::Status;
use trilby_runtime::Backoff;

use super::{
    batch::Request,
    fault::Cause,
    operation::{Operation, Reply},
    role::{Role, Roles},
};
use crate::store::interface::REDIRECT_DELAY;

/// How long a call repeats an operation whose job or table is locked.
const LOCK_PATIENCE: Duration = Duration::from_secs(5);
/// Minimum and maximum backoff between those attempts.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_millis(50), Duration::from_secs(1)];

/// The callers' end of the session's queue. The API's budgets limit the number of queued requests.
#[derive(Debug)]
pub(super) struct Writes {
    pub(super) requests: UnboundedSender<Request>,
    pub(super) roles: Roles,
}

impl Writes {
    /// Executes each operation once, and returns one reply for each.
    pub(super) async fn submit(&self, operations: &[Arc<Operation>]) -> Result<Vec<Reply>, Status> {
        let mut replies = Vec::new();
        // Each transaction executes at least one operation, though not always one of this caller.
        while replies.len() < operations.len() {
            let (sender, response) = oneshot::channel();
            // The store owns the receiver, so sending cannot fail.
            let _ = self.requests.send(Request {
                operations: operations[replies.len()..].to_vec(),
                replies: sender,
            });
            replies.extend(response.await.map_err(|_| Cause::Unreachable.status())??);
        }
        Ok(replies)
    }

    /// Executes the operations of a call, and returns their replies in any order.
    ///
    /// # Errors
    /// Fails with `UNAVAILABLE` if an operation fails, and with `CANCELLED` if one needs the leader
    /// and this replica is a standby. Only that status code makes sidecars repeat the call.
    pub(super) async fn call(&self, operations: Vec<Operation>) -> Result<Vec<Reply>, Status> {
        let operations = operations.into_iter().map(Arc::new).collect();
        self.roles
            .while_available(|_| self.persist(operations))
            .await
    }

    /// Like [`Self::call`], for one operation.
    pub(super) async fn call_one(&self, operation: Operation) -> Result<Reply, Status> {
        let reply = self.call(vec![operation]).await?.pop();
        reply.ok_or_else(|| Cause::Other.status())
    }

    /// Fails like [`Self::call`] unless this replica is the leader.
    pub(super) async fn require_leader(&self) -> Result<(), Status> {
        let check = async |role| match role {
            Role::Leader => Ok(()),
            _ => Err(redirect().await),
        };
        self.roles.while_available(check).await
    }

    async fn persist(&self, mut pending: Vec<Arc<Operation>>) -> Result<Vec<Reply>, Status> {
        let deadline = Instant::now() + LOCK_PATIENCE;
        let mut backoff = Backoff::new(RETRY_INTERVALS[0], RETRY_INTERVALS[1]);
        let mut done = Vec::new();
        loop {
            let replies = self.submit(&pending).await?;
            for (operation, reply) in std::mem::take(&mut pending).into_iter().zip(replies) {
                match reply {
                    Reply::Failed(fault)
                        if fault.cause == Cause::Locked && Instant::now() < deadline =>
                    {
                        pending.push(operation);
                    }
                    Reply::Failed(fault) => return Err(fault.into()),
                    Reply::NotLeader => return Err(redirect().await),
                    reply => done.push(reply),
                }
            }
            if pending.is_empty() {
                return Ok(done);
            }
            backoff.wait().await;
        }
    }
}

async fn redirect() -> Status {
    sleep(REDIRECT_DELAY).await;
    Status::cancelled("this replica is not the leader")
}
