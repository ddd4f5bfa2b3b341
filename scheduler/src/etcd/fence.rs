//! Keeps etcd from applying an attempt that its sender has given up.
//!
//! A proposal can wait in a TCP connection for as long as a partition lasts. A deleted key has no
//! revision, so no condition on the key itself stops such a proposal from creating a job again
//! that has finished or was deleted. Every write of a job therefore also requires that the fence
//! key is unmodified. A resend and a change of replicas modify it.

use trilby_proto::etcd::{Compare, RequestOp, TxnRequest, TxnResponse, response_op::Response};

use super::request::{get, put_despite_alarm, unmodified_since};

const KEY: &str = "trilby/fence";

/// Returns the operation that invalidates all fenced attempts that were sent before it.
pub(crate) fn raise() -> RequestOp {
    put_despite_alarm(KEY, "", 0)
}

/// Returns the condition that the fence was not raised after `revision`.
pub(crate) fn not_raised_since(revision: i64) -> Compare {
    unmodified_since(KEY, revision)
}

/// The information that is needed to interpret the response to one attempt.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Attempt {
    revision: i64,
    /// The number of operations in each branch of the original transaction.
    success: usize,
    failure: usize,
}

// === impl Attempt ===

impl Attempt {
    /// Makes a transaction fail if the fence was raised after `revision`.
    pub(super) fn new(transaction: &mut TxnRequest, revision: i64, is_resend: bool) -> Self {
        let attempt = Self {
            revision,
            success: transaction.success.len(),
            failure: transaction.failure.len(),
        };
        transaction.compare.push(not_raised_since(revision));
        transaction.failure.push(get(KEY));
        if is_resend {
            transaction.success.push(raise());
            transaction.failure.push(raise());
        }
        attempt
    }

    /// Returns the response to the original transaction, or `None` if the fence stopped it.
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
    use crate::etcd::{
        request::{delete, put},
        with_test_store,
    };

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
            // The client does not see the revision of a raw call.
            etcd.kv().txn(raise).await.unwrap();
            assert!(etcd.create("job".into(), "a".into(), 0).await.unwrap());
            assert!(!etcd.create("job".into(), "b".into(), 0).await.unwrap());
        })
        .await;
    }
}
