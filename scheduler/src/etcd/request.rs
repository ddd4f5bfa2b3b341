//! The parts of etcd's transactions.

use bytes::Bytes;
use trilby_proto::etcd::{
    Compare, DeleteRangeRequest, KeyValue, PutRequest, RangeRequest, RequestOp, ResponseOp,
    TxnRequest, TxnResponse,
    compare::{CompareResult, CompareTarget, TargetUnion},
    request_op::Request,
    response_op::Response,
};
use trilby_scheduler_core::pagination::prefix_end;

/// What a key must be like for a transaction to happen.
pub(crate) fn expect(key: impl Into<Bytes>, is: TargetUnion) -> Compare {
    let target = match is {
        TargetUnion::Version(_) => CompareTarget::Version,
        TargetUnion::CreateRevision(_) => CompareTarget::Create,
        TargetUnion::ModRevision(_) => CompareTarget::Mod,
        TargetUnion::Value(_) => CompareTarget::Value,
        TargetUnion::Lease(_) => CompareTarget::Lease,
    };
    Compare {
        key: key.into(),
        target: target.into(),
        target_union: Some(is),
        ..Compare::default()
    }
}

/// Returns the condition that a key does not exist or was last modified at or before a revision.
pub(crate) fn unmodified_since(key: impl Into<Bytes>, revision: i64) -> Compare {
    Compare {
        result: CompareResult::Less.into(),
        ..expect(key, TargetUnion::ModRevision(revision + 1))
    }
}

/// Writes a key even under the `NOSPACE` alarm. etcd applies its quota only to the puts at the top
/// level of a transaction (`costTxn` in `server/etcdserver/quota.go`).
pub(crate) fn put_despite_alarm(
    key: impl Into<Bytes>,
    value: impl Into<Bytes>,
    lease: i64,
) -> RequestOp {
    nested(TxnRequest {
        success: vec![put(key, value, lease)],
        ..TxnRequest::default()
    })
}

/// Writes a key. It goes with its lease; 0 for none.
pub(crate) fn put(key: impl Into<Bytes>, value: impl Into<Bytes>, lease: i64) -> RequestOp {
    let (key, value) = (key.into(), value.into());
    operation(Request::RequestPut(PutRequest { key, value, lease }))
}

/// Deletes a key, if it exists.
pub(crate) fn delete(key: impl Into<Bytes>) -> RequestOp {
    operation(Request::RequestDeleteRange(DeleteRangeRequest {
        key: key.into(),
        ..DeleteRangeRequest::default()
    }))
}

/// Reads a key.
pub(crate) fn get(key: impl Into<Bytes>) -> RequestOp {
    operation(Request::RequestRange(RangeRequest {
        key: key.into(),
        ..RangeRequest::default()
    }))
}

/// A transaction within another.
pub(crate) fn nested(transaction: TxnRequest) -> RequestOp {
    operation(Request::RequestTxn(transaction))
}

fn operation(request: Request) -> RequestOp {
    RequestOp {
        request: Some(request),
    }
}

/// Returns true if a transaction writes a key when its conditions hold.
pub(crate) fn has_put(transaction: &TxnRequest) -> bool {
    let mut operations = transaction.success.iter();
    operations.any(|operation| matches!(operation.request, Some(Request::RequestPut(_))))
}

/// Returns a transaction that writes a key unless it exists. A `lease` of 0 means none.
pub(crate) fn creation(key: Bytes, value: Bytes, lease: i64) -> TxnRequest {
    TxnRequest {
        compare: vec![expect(key.clone(), TargetUnion::CreateRevision(0))],
        success: vec![put(key.clone(), value, lease)],
        failure: vec![get(key)],
    }
}

/// Returns true if a [`creation`] wrote `value`, possibly in an attempt whose response was lost.
pub(crate) fn is_created(response: TxnResponse, value: &[u8]) -> bool {
    response.succeeded || first_key(response).is_some_and(|found| found.value == value)
}

/// Returns the first key after all keys with a prefix.
pub(crate) fn end(prefix: &str) -> Bytes {
    prefix_end(prefix.as_bytes()).into()
}

/// Returns the key that the first operation of a transaction read, if it is a read and found one.
pub(crate) fn first_key(response: TxnResponse) -> Option<KeyValue> {
    match response.responses.into_iter().next()?.response? {
        Response::ResponseRange(range) => range.kvs.into_iter().next(),
        _ => None,
    }
}

/// Returns the response to a [`nested`] transaction.
pub(crate) fn nested_response(response: ResponseOp) -> Option<TxnResponse> {
    match response.response? {
        Response::ResponseTxn(nested) => Some(nested),
        _ => None,
    }
}
