//! Prevents etcd from applying a write attempt that its sender has abandoned.
//!
//! A Raft proposal can wait in a TCP connection for as long as a network partition lasts. The late
//! proposal could then recreate a job that has since finished or been deleted. No condition on the
//! job's key can prevent this, because a deleted key has no revision.
//!
//! Every job write therefore also requires that one special key, the *fence* key, is unmodified.
//! Modifying that key is called *raising* the fence. The fence is raised on every resend and
//! whenever the set of replicas changes.

use trilby_proto::etcd::{RequestOp, TxnRequest, TxnResponse, response_op::Response};

use super::request::{get, put, unmodified_since};

const KEY: &str = "trilby/fence";

/// Returns an operation that modifies the fence key. Job writes require that key to be unmodified,
/// so the operation invalidates all earlier write attempts.
pub(crate) fn raise() -> RequestOp {
    put(KEY, "", 0)
}

/// The state of one attempt of a transaction that is conditional on the fence key. The state is
/// needed to interpret etcd's response.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Attempt {
    revision: i64,
    /// The number of operations in the success and failure branches, without the operations on the
    /// fence key.
    success: usize,
    failure: usize,
}

// === impl Attempt ===

impl Attempt {
    /// Changes a transaction so that it fails if the fence key was modified after `revision`. If
    /// `is_resend` is set, the transaction also modifies the fence key.
    pub(super) fn new(transaction: &mut TxnRequest, revision: i64, is_resend: bool) -> Self {
        let attempt = Self {
            revision,
            success: transaction.success.len(),
            failure: transaction.failure.len(),
        };
        transaction.compare.push(unmodified_since(KEY, revision));
        transaction.failure.push(get(KEY));
        if is_resend {
            transaction.success.push(raise());
            transaction.failure.push(raise());
        }
        attempt
    }

    /// Returns the response without the operations on the fence key. Returns `None` if the
    /// transaction failed because the fence key was modified.
    pub(super) fn response(self, mut response: TxnResponse) -> Option<TxnResponse> {
        if response.succeeded {
            response.responses.truncate(self.success);
            return Some(response);
        }
        let fence = response.responses.get(self.failure);
        if let Some(Response::ResponseRange(fence)) =
            fence.and_then(|fence| fence.response.as_ref())
            && fence
                .kvs
                .iter()
                .any(|fence| fence.mod_revision > self.revision)
        {
            return None;
        }
        response.responses.truncate(self.failure);
        Some(response)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::etcd::{client::request::delete, server::with_test_store};

    #[tokio::test]
    async fn an_abandoned_attempt_does_not_restore_a_deleted_key() {
        with_test_store(async |etcd| {
            let write = TxnRequest {
                success: vec![put("job", "record", 0)],
                ..TxnRequest::default()
            };
            let revision = etcd.revision().await.unwrap();
            let send = async |is_resend| {
                let mut write = write.clone();
                let attempt = Attempt::new(&mut write, revision, is_resend);
                attempt.response(etcd.transact(write).await.unwrap())
            };
            assert!(send(true).await.unwrap().succeeded);
            etcd.apply(vec![delete("job")]).await.unwrap();

            assert_eq!(send(false).await, None);
            assert_eq!(etcd.get("job".into()).await.unwrap(), None);
        })
        .await;
    }

    #[tokio::test]
    async fn a_write_passes_a_fence_that_another_replica_raised() {
        with_test_store(async |etcd| {
            let raise = TxnRequest {
                success: vec![raise()],
                ..TxnRequest::default()
            };
            // A raw call bypasses the client's revision tracking, like a write by another replica.
            etcd.kv().txn(raise).await.unwrap();
            assert!(etcd.create("job".into(), "a".into(), 0).await.unwrap());
            assert!(!etcd.create("job".into(), "b".into(), 0).await.unwrap());
        })
        .await;
    }
}
