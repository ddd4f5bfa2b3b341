//! The file: who may open it, what it keeps, and what happens without space.

use redb::{Database, TableDefinition};
use trilby_scheduler_store::{OpenError, Store};

use crate::{
    requests::{Ask, delete, get, nested, put, txn},
    server::{next, serving},
};

#[tokio::test]
async fn keeps_all_but_what_goes_with_a_lease() {
    let folder = tempfile::tempdir().unwrap();
    let open = || Store::open(folder.path(), u64::MAX);
    serving(open().unwrap(), async |mut store| {
        assert!(matches!(open(), Err(OpenError::Locked(_))));
        store.ask(&Ask::Grant(1)).await;
        store
            .ask(&txn(
                vec![],
                vec![put("b", "1", 0), put("c", "1", 1)],
                vec![],
            ))
            .await;
    })
    .await;
    serving(open().unwrap(), async |mut store| {
        let found = store
            .ask(&txn(vec![], vec![get("b"), get("c")], vec![]))
            .await;
        assert!(found.starts_with("3: ") && found.matches("mod_revision: 2").count() == 1);
        let mut watch = store.watch(2, false).await;
        assert!(next(&mut watch).await.created);
        let ended = next(&mut watch).await;
        assert_eq!((ended.canceled, ended.compact_revision), (true, 4));
    })
    .await;
}

#[tokio::test]
async fn a_first_start_that_was_interrupted_is_not_in_the_way() {
    let folder = tempfile::tempdir().unwrap();
    let unfinished = folder.path().join("jobs.new");
    std::fs::write(&unfinished, [0; 4096]).unwrap();
    Store::open(folder.path(), u64::MAX).unwrap();
    assert!(!unfinished.exists());
}

#[tokio::test]
async fn without_space_only_new_jobs_are_refused() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::open(folder.path(), 0).unwrap();
    assert!(*store.is_full().borrow());
    serving(store, async |mut store| {
        let refused = store
            .ask(&txn(vec![], vec![put("b", "1", 0)], vec![]))
            .await;
        assert_eq!(
            refused,
            "ResourceExhausted: etcdserver: mvcc: database space exceeded"
        );
        store.ask(&Ask::Grant(1)).await;
        let others = [
            nested(vec![], vec![put("b", "1", 0)]),
            put("c", "1", 1),
            delete("d", ""),
        ];
        let done = store.ask(&txn(vec![], others.into(), vec![])).await;
        assert!(done.starts_with("2: "), "{done}");
    })
    .await;
}

#[test]
fn the_file_of_a_newer_release_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let newer = Database::create(folder.path().join("jobs.redb")).unwrap();
    let writing = newer.begin_write().unwrap();
    let numbers = TableDefinition::<&str, i64>::new("numbers");
    writing
        .open_table(numbers)
        .unwrap()
        .insert("format", 2)
        .unwrap();
    writing.commit().unwrap();
    drop(newer);
    let refused = Store::open(folder.path(), u64::MAX)
        .unwrap_err()
        .to_string();
    assert!(
        refused.contains("their format is 2, and this release knows 1"),
        "{refused}"
    );
}
