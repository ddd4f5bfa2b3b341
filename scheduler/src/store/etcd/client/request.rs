//! Builds the conditions and operations of etcd transactions, and reads their responses.

use bytes::Bytes;
use trilby_proto::etcd::{
    Compare, DeleteRangeRequest, KeyValue, PutRequest, RangeRequest, RequestOp, ResponseOp,
    TxnRequest, TxnResponse,
    compare::{CompareResult, CompareTarget, TargetUnion},
    request_op::Request,
    response_op::Response,
};
use trilby_scheduler_core::etcd::pagination::prefix_end;

/// Returns the condition that a property of a key, such as its value or revision, equals
/// `expected`.
pub(crate) fn expect(key: impl Into<Bytes>, expected: TargetUnion) -> Compare {
    let target = match expected {
        TargetUnion::Version(_) => CompareTarget::Version,
        TargetUnion::CreateRevision(_) => CompareTarget::Create,
        TargetUnion::ModRevision(_) => CompareTarget::Mod,
        TargetUnion::Value(_) => CompareTarget::Value,
        TargetUnion::Lease(_) => CompareTarget::Lease,
    };
    Compare {
        key: key.into(),
        target: target.into(),
        target_union: Some(expected),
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

/// Returns an operation that writes a key. The key is deleted when `lease` expires. A `lease` of 0
/// means no lease.
pub(crate) fn put(key: impl Into<Bytes>, value: impl Into<Bytes>, lease: i64) -> RequestOp {
    let key = key.into();
    let value = value.into();
    operation(Request::RequestPut(PutRequest { key, value, lease }))
}

/// Returns an operation that deletes a key if it exists.
pub(crate) fn delete(key: impl Into<Bytes>) -> RequestOp {
    operation(Request::RequestDeleteRange(DeleteRangeRequest {
        key: key.into(),
        ..DeleteRangeRequest::default()
    }))
}

/// Returns an operation that reads a key.
pub(crate) fn get(key: impl Into<Bytes>) -> RequestOp {
    operation(Request::RequestRange(RangeRequest {
        key: key.into(),
        ..RangeRequest::default()
    }))
}

/// Returns an operation that reads a key from the data of one member, without asking the leader.
pub(super) fn get_local(key: String) -> RequestOp {
    operation(Request::RequestRange(RangeRequest {
        key: key.into(),
        serializable: true,
        ..RangeRequest::default()
    }))
}

/// Wraps a transaction as an operation of another transaction.
pub(crate) fn nested(transaction: TxnRequest) -> RequestOp {
    operation(Request::RequestTxn(transaction))
}

fn operation(request: Request) -> RequestOp {
    RequestOp {
        request: Some(request),
    }
}

/// Returns a transaction that writes a key unless it exists. A `lease` of 0 means no lease.
pub(crate) fn creation(key: Bytes, value: Bytes, lease: i64) -> TxnRequest {
    TxnRequest {
        compare: vec![expect(key.clone(), TargetUnion::CreateRevision(0))],
        success: vec![put(key.clone(), value, lease)],
        failure: vec![get(key)],
    }
}

/// Returns true if a [`creation`] transaction wrote `value`. The write may have come from an
/// earlier attempt whose response was lost.
pub(crate) fn is_created(response: TxnResponse, value: &[u8]) -> bool {
    response.succeeded || first_key(response).is_some_and(|found| found.value == value)
}

/// Returns the exclusive end of the range of keys that start with `prefix`.
pub(crate) fn end(prefix: &str) -> Bytes {
    prefix_end(prefix.as_bytes()).into()
}

/// Returns the key read by the first operation of a transaction. Returns `None` if that operation
/// is not a read or found no key.
pub(crate) fn first_key(response: TxnResponse) -> Option<KeyValue> {
    keys_read(response).next()?
}

/// Returns the key read by each operation of a transaction, as [`first_key`] does for the first.
pub(crate) fn keys_read(response: TxnResponse) -> impl Iterator<Item = Option<KeyValue>> {
    let responses = response.responses.into_iter();
    responses.map(|operation| match operation.response? {
        Response::ResponseRange(range) => range.kvs.into_iter().next(),
        _ => None,
    })
}

/// Returns the response to a [`nested`] transaction.
pub(crate) fn nested_response(response: ResponseOp) -> Option<TxnResponse> {
    match response.response? {
        Response::ResponseTxn(nested) => Some(nested),
        _ => None,
    }
}
