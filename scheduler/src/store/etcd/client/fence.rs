//! Prevents etcd from applying a write attempt that its sender has abandoned.
//!
//! A Raft proposal can wait in a TCP connection for as long as a network partition lasts. The late
//! proposal could then recreate a job that has since finished or been deleted. No condition on the
//! job's key can prevent this, because a deleted key has no revision.
//!
//! Every job write therefore also requires that two special keys, the *fences*, are unmodified.
//! Modifying such a key is called *raising* the fence. A change of replicas raises the shared fence,
//! which invalidates all pending writes. A resend raises only the write's own [`Fence`]. If it raised
//! the shared one, each timeout on a slow disk would make all other writes start again.

use trilby_proto::etcd::{RequestOp, TxnRequest, TxnResponse, response_op::Response};

use super::request::{get, put, unmodified_since};

const SHARED: &str = "trilby/fence";

/// Returns an operation that modifies the shared fence, which invalidates all earlier write attempts.
pub(crate) fn raise() -> RequestOp {
    put(SHARED, "", 0)
}

/// The fence of all attempts of one write. Writes that happen to use the same one only cost each
/// other another attempt.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fence(u8);

/// The state of one attempt of a transaction that is conditional on the fences. The state is needed
/// to interpret etcd's response.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Attempt {
    revision: i64,
    /// The number of operations in the success and failure branches, without the operations on the
    /// fences.
    success: usize,
    failure: usize,
}

// === impl Fence ===

impl Fence {
    pub(super) fn random() -> Self {
        Self(rand::random())
    }

    /// Changes a transaction so that it fails if this or the shared fence was raised after `revision`.
    /// If `is_resend` is set, the transaction also raises this fence.
    pub(super) fn guard(
        self,
        transaction: &mut TxnRequest,
        revision: i64,
        is_resend: bool,
    ) -> Attempt {
        let attempt = Attempt {
            revision,
            success: transaction.success.len(),
            failure: transaction.failure.len(),
        };
        let own = format!("{SHARED}/{}", self.0);
        for key in [SHARED.to_owned(), own.clone()] {
            transaction
                .compare
                .push(unmodified_since(key.clone(), revision));
            transaction.failure.push(get(key));
        }
        if is_resend {
            transaction.success.push(put(own.clone(), "", 0));
            transaction.failure.push(put(own, "", 0));
        }
        attempt
    }
}

// === impl Attempt ===

impl Attempt {
    /// Returns the response without the operations on the fences. Returns `None` if the transaction
    /// failed because a fence was raised.
    pub(super) fn response(self, mut response: TxnResponse) -> Option<TxnResponse> {
        if response.succeeded {
            response.responses.truncate(self.success);
            return Some(response);
        }
        let is_raised = |result: &Response| {
            matches!(result, Response::ResponseRange(range)
                if range.kvs.iter().any(|fence| fence.mod_revision > self.revision))
        };
        let fences = response.responses.iter().skip(self.failure);
        if fences
            .filter_map(|result| result.response.as_ref())
            .any(is_raised)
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
    use crate::store::etcd::{
        client::{Client, request::delete},
        server::with_test_store,
    };

    async fn write(
        etcd: &Client,
        fence: Fence,
        revision: i64,
        is_resend: bool,
    ) -> Option<TxnResponse> {
        let mut write = TxnRequest {
            success: vec![put("job", "record", 0)],
            ..TxnRequest::default()
        };
        let attempt = fence.guard(&mut write, revision, is_resend);
        attempt.response(etcd.transact(write).await.unwrap())
    }

    #[tokio::test]
    async fn an_abandoned_attempt_does_not_restore_a_deleted_key() {
        with_test_store(async |etcd| {
            let revision = etcd.revision().await.unwrap();
            assert!(
                write(&etcd, Fence(1), revision, true)
                    .await
                    .unwrap()
                    .succeeded
            );
            etcd.apply(vec![delete("job")]).await.unwrap();

            assert_eq!(write(&etcd, Fence(1), revision, false).await, None);
            assert_eq!(etcd.get("job".into()).await.unwrap(), None);
        })
        .await;
    }

    #[tokio::test]
    async fn only_the_shared_fence_invalidates_other_writes() {
        with_test_store(async |etcd| {
            let revision = etcd.revision().await.unwrap();
            write(&etcd, Fence(1), revision, true).await.unwrap();
            assert!(
                write(&etcd, Fence(2), revision, false)
                    .await
                    .unwrap()
                    .succeeded
            );

            etcd.apply(vec![raise()]).await.unwrap();
            assert_eq!(write(&etcd, Fence(2), revision, false).await, None);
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
