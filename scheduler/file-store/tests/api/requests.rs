//! Builders for test requests, and strategies that generate random ones.

use proptest::{collection::btree_map, option, prelude::*, sample::select};
use trilby_proto::etcd::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
    compare::{CompareResult, CompareTarget, TargetUnion},
    request_op::Request,
};

const KEYS: [&str; 5] = ["a", "b", "c", "d", "e"];
const LEASES: [i64; 2] = [1, 2];

#[derive(Clone, Debug)]
pub(crate) enum TestRequest {
    /// A range request and the revision to read. The revision is given as an offset before the
    /// latest revision. A negative offset selects a future revision.
    Range(RangeRequest, Option<i64>),
    Put(PutRequest),
    Delete(DeleteRangeRequest),
    Txn(TxnRequest),
    Compact(i64),
    Grant(i64),
    KeepAlive(i64),
    Revoke(i64),
}

impl TestRequest {
    pub(crate) fn range(key: &'static str, end: &'static str, back: i64) -> Self {
        let range = RangeRequest {
            key: key.into(),
            range_end: end.into(),
            ..RangeRequest::default()
        };
        Self::Range(range, Some(back))
    }
}

pub(crate) fn txn(
    compare: Vec<Compare>,
    success: Vec<RequestOp>,
    failure: Vec<RequestOp>,
) -> TestRequest {
    TestRequest::Txn(TxnRequest {
        compare,
        success,
        failure,
    })
}

pub(crate) fn compare(key: &'static str, create_revision: i64) -> Compare {
    Compare {
        key: key.into(),
        target: CompareTarget::Create.into(),
        target_union: Some(TargetUnion::CreateRevision(create_revision)),
        ..Compare::default()
    }
}

pub(crate) fn nested(compare: Vec<Compare>, success: Vec<RequestOp>) -> RequestOp {
    operation(Request::RequestTxn(TxnRequest {
        compare,
        success,
        failure: Vec::new(),
    }))
}

pub(crate) fn get(key: &'static str) -> RequestOp {
    operation(Request::RequestRange(RangeRequest {
        key: key.into(),
        ..RangeRequest::default()
    }))
}

pub(crate) fn put(key: &'static str, value: &'static str, lease: i64) -> RequestOp {
    operation(Request::RequestPut(PutRequest {
        key: key.into(),
        value: value.into(),
        lease,
    }))
}

pub(crate) fn delete(key: &'static str, end: &'static str) -> RequestOp {
    operation(Request::RequestDeleteRange(DeleteRangeRequest {
        key: key.into(),
        range_end: end.into(),
        prev_kv: true,
    }))
}

fn operation(request: Request) -> RequestOp {
    let request = Some(request);
    RequestOp { request }
}

pub(crate) fn any_request() -> impl Strategy<Value = TestRequest> {
    let lease = || select(&LEASES[..]);
    prop_oneof![
        4 => any_range(),
        4 => any_txn().prop_map(TestRequest::Txn),
        2 => (any_key(), select(&["", "x"][..]), 0..3_i64).prop_map(|(key, value, lease)| {
            TestRequest::Put(PutRequest { key: key.into(), value: value.into(), lease })
        }),
        1 => (any_key(), any_end(), any::<bool>()).prop_map(|(key, end, prev_kv)| {
            TestRequest::Delete(DeleteRangeRequest { key: key.into(), range_end: end.into(), prev_kv })
        }),
        1 => lease().prop_map(TestRequest::Grant),
        1 => lease().prop_map(TestRequest::KeepAlive),
        1 => lease().prop_map(TestRequest::Revoke),
    ]
}

fn any_key() -> impl Strategy<Value = &'static str> {
    select(&KEYS[..])
}

fn any_end() -> impl Strategy<Value = &'static str> {
    select(&["", "", "b", "d", "\0"][..])
}

fn any_range() -> impl Strategy<Value = TestRequest> {
    let flags = any::<[bool; 2]>();
    (any_key(), any_end(), 0..3_i64, option::of(-1..9_i64), flags).prop_map(
        |(key, end, limit, back, [keys_only, count_only])| {
            let range = RangeRequest {
                key: key.into(),
                range_end: end.into(),
                limit,
                keys_only,
                // Unlike etcd, this store does not count the keys beyond the limit.
                count_only: count_only && limit == 0,
                ..RangeRequest::default()
            };
            TestRequest::Range(range, back)
        },
    )
}

/// Generates a transaction that writes each key at most once per branch. Without this restriction,
/// etcd would reject some transactions even if no key is actually written twice.
fn any_txn() -> impl Strategy<Value = TxnRequest> {
    let operations = || {
        let operation = (0..5_u8, 0..3_i64, any_compare());
        btree_map(any_key(), operation, 0..4).prop_map(|all| {
            let operations = all
                .into_iter()
                .map(|(key, (kind, lease, compare))| match kind {
                    0 => get(key),
                    1 => delete(key, ""),
                    2 => nested(vec![compare], vec![put(key, "n", 0)]),
                    _ => put(key, "v", lease),
                });
            operations.collect()
        })
    };
    let compare = proptest::collection::vec(any_compare(), 0..2);
    (compare, operations(), operations()).prop_map(|(compare, success, failure)| TxnRequest {
        compare,
        success,
        failure,
    })
}

fn any_compare() -> impl Strategy<Value = Compare> {
    let results = [
        CompareResult::Equal,
        CompareResult::Greater,
        CompareResult::Less,
        CompareResult::NotEqual,
    ];
    (any_key(), select(results.to_vec()), 0..5_u8, 0..4_i64).prop_map(
        |(key, result, target, number)| {
            let (target, union) = match target {
                0 => (CompareTarget::Version, TargetUnion::Version(number)),
                1 => (CompareTarget::Create, TargetUnion::CreateRevision(number)),
                2 => (CompareTarget::Mod, TargetUnion::ModRevision(number * 100)),
                3 => (CompareTarget::Lease, TargetUnion::Lease(number)),
                _ => (CompareTarget::Value, TargetUnion::Value("v".into())),
            };
            Compare {
                result: result.into(),
                target: target.into(),
                key: key.into(),
                target_union: Some(union),
            }
        },
    )
}
