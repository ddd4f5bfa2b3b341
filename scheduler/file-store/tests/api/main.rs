//! Tests the store through its gRPC API. A real etcd receives the same requests and provides the
//! expected responses.

#![allow(clippy::unwrap_used, clippy::panic, reason = "a test may fail loudly")]

mod capacity;
mod file;
mod requests;
mod server;

use proptest::{
    strategy::{Strategy, ValueTree},
    test_runner::TestRunner,
};
use trilby_proto::etcd::{Compare, compare::CompareResult};

use requests::{TestRequest, any_request, compare, delete, get, nested, put, txn};
use server::with_store_and_etcd;

/// Number of random requests to send, sequentially.
const ROUNDS: usize = 1500;

#[tokio::test]
#[ignore = "needs etcd"]
async fn responses_match_etcd() {
    let is_new = || compare("a", 0);
    let is_not_new = || Compare {
        result: CompareResult::NotEqual.into(),
        ..compare("a", 0)
    };
    let table = Vec::from([
        // The scheduler's operations on a job: create it, store its counter, and delete it.
        txn(vec![is_new()], vec![put("a", "1", 0)], vec![get("a")]),
        txn(vec![is_new()], vec![put("a", "2", 0)], vec![get("a")]),
        txn(
            vec![],
            vec![nested(vec![is_not_new()], vec![put("b", "3", 0)])],
            vec![],
        ),
        txn(vec![], vec![delete("b", ""), delete("a", "")], vec![]),
        // All comparisons, including nested ones, are evaluated before any change.
        txn(
            vec![],
            vec![
                put("a", "1", 0),
                nested(vec![is_new()], vec![put("b", "1", 0)]),
            ],
            vec![],
        ),
        // A rejected transaction changes nothing.
        txn(vec![], vec![put("c", "1", 0), put("c", "2", 0)], vec![]),
        txn(vec![], vec![put("c", "1", 0), delete("a", "z")], vec![]),
        txn(vec![], vec![put("", "1", 0)], vec![]),
        txn(vec![], vec![get("a"); 129], vec![]),
        txn(vec![], vec![nested(vec![], vec![get("a"); 64]); 65], vec![]),
        txn(vec![], vec![put("c", "1", 0), put("d", "1", 7)], vec![]),
        txn(vec![], vec![get("c"), get("d")], vec![]),
        // Revoking a lease deletes its keys, unless they were rewritten without the lease.
        TestRequest::Grant(7),
        TestRequest::Grant(7),
        txn(vec![], vec![put("c", "1", 7), put("d", "1", 7)], vec![]),
        txn(vec![], vec![put("c", "2", 0)], vec![]),
        TestRequest::KeepAlive(7),
        TestRequest::Revoke(7),
        TestRequest::Revoke(7),
        TestRequest::KeepAlive(7),
        TestRequest::range("", "\0", 0),
        TestRequest::range("a", "\0", 1),
        TestRequest::range("b", "a", 0),
        TestRequest::range("a", "\0", -1),
        TestRequest::Compact(1000),
        TestRequest::Compact(3),
    ]);
    with_store_and_etcd(async |mut store, mut etcd| {
        for request in table {
            assert_eq!(
                store.send(&request).await,
                etcd.send(&request).await,
                "{request:?}"
            );
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn responses_to_random_requests_match_etcd() {
    with_store_and_etcd(async |mut store, mut etcd| {
        let mut random = TestRunner::default();
        for round in 0..ROUNDS {
            let request = any_request().new_tree(&mut random).unwrap().current();
            assert_eq!(
                store.send(&request).await,
                etcd.send(&request).await,
                "{round}: {request:?}"
            );
        }
        let end = txn(vec![], vec![put("e", "end", 0)], vec![]);
        assert_eq!(store.send(&end).await, etcd.send(&end).await);
        let last = store.revision();
        for from in [2, last / 2, last] {
            let changes = store.changes(from, last).await;
            assert_eq!(changes, etcd.changes(from, last).await);
            assert!(!changes.is_empty());
        }
    })
    .await;
}
