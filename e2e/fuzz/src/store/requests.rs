//! Decodes a fuzz input into transactions. Each byte selects one option from a list. The option's
//! index is the byte's value modulo the length of the list.

use bytes::{Buf, Bytes};
use trilby_proto::etcd::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
    compare::TargetUnion, request_op::Request,
};

/// The keys that operations can use. The list is short, so that operations often conflict. Some
/// keys are prefixes of other keys.
const KEYS: [&[u8]; 8] = [b"a", b"a\0", b"a/", b"a/1", b"a0", b"b", b"\0", b"\xff"];
const VALUES: [&[u8]; 3] = [b"", b"1", b"2"];
/// Maximum nesting depth of transactions. This depth keeps each transaction below the store's limit
/// on the number of operations.
const MAX_DEPTH: usize = 3;

/// An iterator over the transactions of an input.
pub(super) struct Requests<'a> {
    input: &'a [u8],
    /// The store's revision before the first transaction.
    start: i64,
}

impl Iterator for Requests<'_> {
    type Item = TxnRequest;

    fn next(&mut self) -> Option<TxnRequest> {
        (!self.input.is_empty()).then(|| self.transaction(0))
    }
}

impl<'a> Requests<'a> {
    pub(super) fn new(input: &'a [u8], start: i64) -> Self {
        Self { input, start }
    }

    fn transaction(&mut self, depth: usize) -> TxnRequest {
        TxnRequest {
            compare: (0..self.below(3)).map(|_| self.compare()).collect(),
            success: (0..self.below(5)).map(|_| self.operation(depth)).collect(),
            failure: (0..self.below(3)).map(|_| self.operation(depth)).collect(),
        }
    }

    fn compare(&mut self) -> Compare {
        let target = self.below(5);
        let operand = match target {
            0 => TargetUnion::Version(self.below(4).into()),
            1 => TargetUnion::CreateRevision(self.revision()),
            2 => TargetUnion::ModRevision(self.revision()),
            3 => TargetUnion::Value(self.choose(&VALUES)),
            _ => TargetUnion::Lease(self.below(2).into()),
        };
        Compare {
            target: target.into(),
            target_union: Some(operand),
            result: self.below(4).into(),
            key: self.choose(&KEYS),
        }
    }

    fn operation(&mut self, depth: usize) -> RequestOp {
        let request = match self.below(4) {
            1 => Request::RequestDeleteRange(DeleteRangeRequest {
                key: self.choose(&KEYS),
                range_end: self.range_end(),
                prev_kv: self.below(2) == 1,
            }),
            2 => Request::RequestRange(self.range()),
            3 if depth < MAX_DEPTH => Request::RequestTxn(self.transaction(depth + 1)),
            _ => Request::RequestPut(PutRequest {
                key: self.choose(&KEYS),
                value: self.choose(&VALUES),
                // No lease exists, so this aborts the transaction halfway.
                lease: (self.below(16) == 15).into(),
            }),
        };
        RequestOp {
            request: Some(request),
        }
    }

    fn range(&mut self) -> RangeRequest {
        RangeRequest {
            key: self.choose(&KEYS),
            range_end: self.range_end(),
            limit: self.below(4).into(),
            keys_only: self.below(2) == 1,
            count_only: self.below(2) == 1,
            ..RangeRequest::default()
        }
    }

    fn range_end(&mut self) -> Bytes {
        match self.below(2) {
            0 => Bytes::new(),
            _ => self.choose(&KEYS),
        }
    }

    /// Chooses either 0 or a revision that this fuzz input may create. Revision 0 stands for a
    /// missing key.
    fn revision(&mut self) -> i64 {
        match self.below(8) {
            0 => 0,
            offset => self.start + i64::from(offset),
        }
    }

    fn choose(&mut self, options: &[&'static [u8]]) -> Bytes {
        options[usize::from(self.byte()) % options.len()].into()
    }

    fn below(&mut self, bound: u8) -> u8 {
        self.byte() % bound
    }

    /// Returns the next byte, or 0 after the end of the input.
    fn byte(&mut self) -> u8 {
        self.input.try_get_u8().unwrap_or_default()
    }
}
