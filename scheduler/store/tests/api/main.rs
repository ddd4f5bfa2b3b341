//! The store as its clients see it. The same requests go to an etcd: what that answers is right.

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

use requests::{Ask, any_ask, compare, delete, get, nested, put, txn};
use server::beside_etcd;

/// Random requests, one after another.
const ROUNDS: usize = 1500;

#[tokio::test]
async fn answers_as_etcd_does() {
    let is_new = || compare("a", 0);
    let is_not_new = || Compare {
        result: CompareResult::NotEqual.into(),
        ..compare("a", 0)
    };
    let table = Vec::from([
        // What the scheduler does with a job: create it, count, finish.
        txn(vec![is_new()], vec![put("a", "1", 0)], vec![get("a")]),
        txn(vec![is_new()], vec![put("a", "2", 0)], vec![get("a")]),
        txn(
            vec![],
            vec![nested(vec![is_not_new()], vec![put("b", "3", 0)])],
            vec![],
        ),
        txn(vec![], vec![delete("b", ""), delete("a", "")], vec![]),
        // Comparisons come first, also those within.
        txn(
            vec![],
            vec![
                put("a", "1", 0),
                nested(vec![is_new()], vec![put("b", "1", 0)]),
            ],
            vec![],
        ),
        // What is refused changes nothing.
        txn(vec![], vec![put("c", "1", 0), put("c", "2", 0)], vec![]),
        txn(vec![], vec![put("c", "1", 0), delete("a", "z")], vec![]),
        txn(vec![], vec![put("", "1", 0)], vec![]),
        txn(vec![], vec![get("a"); 129], vec![]),
        txn(vec![], vec![nested(vec![], vec![get("a"); 64]); 65], vec![]),
        txn(vec![], vec![put("c", "1", 0), put("d", "1", 7)], vec![]),
        txn(vec![], vec![get("c"), get("d")], vec![]),
        // A lease takes its keys along, unless they were written again without it.
        Ask::Grant(7),
        Ask::Grant(7),
        txn(vec![], vec![put("c", "1", 7), put("d", "1", 7)], vec![]),
        txn(vec![], vec![put("c", "2", 0)], vec![]),
        Ask::KeepAlive(7),
        Ask::Revoke(7),
        Ask::Revoke(7),
        Ask::KeepAlive(7),
        Ask::range("", "\0", 0),
        Ask::range("a", "\0", 1),
        Ask::range("b", "a", 0),
        Ask::range("a", "\0", -1),
        Ask::Compact(1000),
        Ask::Compact(3),
    ]);
    beside_etcd(async |mut store, mut etcd| {
        for ask in table {
            assert_eq!(store.ask(&ask).await, etcd.ask(&ask).await, "{ask:?}");
        }
    })
    .await;
}

#[tokio::test]
async fn goes_the_ways_of_etcd_whatever_is_asked() {
    beside_etcd(async |mut store, mut etcd| {
        let mut random = TestRunner::default();
        for round in 0..ROUNDS {
            let ask = any_ask().new_tree(&mut random).unwrap().current();
            assert_eq!(
                store.ask(&ask).await,
                etcd.ask(&ask).await,
                "{round}: {ask:?}"
            );
        }
        let end = txn(vec![], vec![put("e", "end", 0)], vec![]);
        assert_eq!(store.ask(&end).await, etcd.ask(&end).await);
        let last = store.revision();
        for from in [2, last / 2, last] {
            let changes = store.changes(from, last).await;
            assert_eq!(changes, etcd.changes(from, last).await);
            assert!(!changes.is_empty());
        }
    })
    .await;
}
