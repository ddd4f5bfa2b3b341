//! What is refused without a look at the keys, as in etcd's `v3rpc/key.go`.

use trilby_proto::etcd::{RequestOp, TxnRequest, request_op::Request};

use crate::error::Error;

/// Operations and comparisons on one level, as etcd has it by default; those of levels below count too.
const MAX_OPERATIONS: usize = 128;

/// Refuses what needs no look at the keys.
pub(crate) fn check(request: &TxnRequest) -> Result<(), Error> {
    check_operations(request, MAX_OPERATIONS)
}

fn check_operations(request: &TxnRequest, most: usize) -> Result<(), Error> {
    let TxnRequest {
        compare,
        success,
        failure,
    } = request;
    let count = compare.len().max(success.len()).max(failure.len());
    let left = most.checked_sub(count).ok_or(Error::TooManyOperations)?;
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
            None => return Err(Error::Unknown("this operation")),
        };
        if key.is_empty() {
            return Err(Error::EmptyKey);
        }
    }
    Ok(())
}

/// Whether it takes space for good. As in etcd, transactions within it don't count: by them the scheduler
/// stores how far jobs have come, which goes on when there is no space for more of them. Nor do keys with a
/// lease: without them a scheduler could not start.
pub(crate) fn takes_space(request: &TxnRequest) -> bool {
    let mut operations = request.success.iter().chain(&request.failure);
    operations.any(|it| matches!(&it.request, Some(Request::RequestPut(put)) if put.lease == 0))
}

/// A transaction that does this alone.
pub(crate) fn single(request: Request) -> TxnRequest {
    let request = Some(request);
    TxnRequest {
        success: vec![RequestOp { request }],
        ..TxnRequest::default()
    }
}
