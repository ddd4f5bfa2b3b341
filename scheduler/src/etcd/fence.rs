//! Keeps etcd from applying an attempt that its sender has given up.
//!
//! A proposal can wait in a TCP connection for as long as a partition lasts. A deleted key has no
//! revision, so no condition on the key itself stops such a proposal from creating a job again
//! that has finished or was deleted. Every write of a job therefore also requires that the fence
//! key is unmodified. A resend and a change of replicas modify it.

use proto::etcd::{RequestOp, TxnRequest, TxnResponse, response_op::Response};

use super::request::{get, put_despite_alarm, unmodified_since};

const KEY: &str = "trilby/fence";

/// Returns the operation that invalidates all fenced attempts that were sent before it.
pub(crate) fn raise() -> RequestOp {
    put_despite_alarm(KEY, "", 0)
}

/// Returns an attempt at a transaction that fails if the fence was raised after `revision`.
pub(super) fn attempt(mut transaction: TxnRequest, revision: i64, is_resend: bool) -> TxnRequest {
    transaction.compare.push(unmodified_since(KEY, revision));
    transaction.failure.push(get(KEY));
    if is_resend {
        transaction.success.push(raise());
        transaction.failure.push(raise());
    }
    transaction
}

/// Returns the response to `transaction`, or `None` if the fence stopped the [`attempt`].
pub(super) fn response(
    transaction: &TxnRequest,
    revision: i64,
    mut response: TxnResponse,
) -> Option<TxnResponse> {
    if response.succeeded {
        response.responses.truncate(transaction.success.len());
        return Some(response);
    }
    let fence = response.responses.get(transaction.failure.len());
    if let Some(Response::ResponseRange(fence)) = fence.and_then(|fence| fence.response.as_ref())
        && fence.kvs.iter().any(|fence| fence.mod_revision > revision)
    {
        return None;
    }
    response.responses.truncate(transaction.failure.len());
    Some(response)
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
            let send = |is_resend| etcd.transact(attempt(write.clone(), revision, is_resend));
            let resent = response(&write, revision, send(true).await.unwrap());
            assert!(resent.unwrap().succeeded);
            etcd.apply(vec![delete("job")]).await.unwrap();

            let late = send(false).await.unwrap();
            assert_eq!(response(&write, revision, late), None);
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
