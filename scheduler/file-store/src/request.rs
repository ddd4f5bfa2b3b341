//! Request validation that needs no access to the stored keys, as in etcd's `v3rpc/key.go`.

use trilby_proto::etcd::{RequestOp, TxnRequest, request_op::Request};

use crate::error::Error;

/// Maximum number of comparisons in a transaction, and maximum number of operations in each branch.
/// This is etcd's default. Nested transactions count toward the limit of their parent.
const MAX_OPERATIONS: usize = 128;

/// Rejects a transaction that has too many operations, an empty key or an unsupported operation.
pub(crate) fn check(request: &TxnRequest) -> Result<(), Error> {
    check_operations(request, MAX_OPERATIONS)
}

fn check_operations(request: &TxnRequest, limit: usize) -> Result<(), Error> {
    let TxnRequest {
        compare,
        success,
        failure,
    } = request;
    let count = compare.len().max(success.len()).max(failure.len());
    let left = limit.checked_sub(count).ok_or(Error::TooManyOperations)?;
    if compare.iter().any(|compare| compare.key.is_empty()) {
        return Err(Error::EmptyKey);
    }
    for operation in success.iter().chain(failure) {
        let key = match &operation.request {
            Some(Request::RequestTxn(nested)) => {
                check_operations(nested, left)?;
                continue;
            }
            Some(Request::RequestRange(range)) => &range.key,
            Some(Request::RequestPut(put)) => &put.key,
            Some(Request::RequestDeleteRange(delete)) => &delete.key,
            None => return Err(Error::Unsupported("this operation")),
        };
        if key.is_empty() {
            return Err(Error::EmptyKey);
        }
    }
    Ok(())
}

/// Returns true if the request must be rejected while the store is full.
///
/// Puts in nested transactions are exempt, so that the scheduler can store the progress of existing
/// jobs. Puts with a lease or without a value are also exempt, because it needs them to start.
pub(crate) fn takes_space(request: &TxnRequest) -> bool {
    let mut operations = request.success.iter().chain(&request.failure);
    operations.any(|operation| match &operation.request {
        Some(Request::RequestPut(put)) => put.lease == 0 && !put.value.is_empty(),
        _ => false,
    })
}

/// Wraps one operation in an unconditional transaction.
pub(crate) fn single(request: Request) -> TxnRequest {
    let request = Some(request);
    TxnRequest {
        success: vec![RequestOp { request }],
        ..TxnRequest::default()
    }
}
