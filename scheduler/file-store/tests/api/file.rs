//! Tests for the store's file: locking, persistence, format versions and the quota.

use std::{path::Path, process::Command};

use redb::{Database, ReadableDatabase, ReadableTable, TableDefinition, TableHandle};
use trilby_scheduler_file_store::{OpenError, Store};

use crate::{
    requests::{TestRequest, delete, get, nested, put, txn},
    server::{next, serving},
};

#[tokio::test]
async fn restart_keeps_all_keys_except_leased_ones() {
    let folder = tempfile::tempdir().unwrap();
    let open = || Store::open(folder.path(), u64::MAX);
    serving(open().unwrap(), async |mut store| {
        assert!(matches!(open(), Err(OpenError::Locked(_))));
        store.send(&TestRequest::Grant(1)).await;
        store
            .send(&txn(
                vec![],
                vec![put("b", "1", 0), put("c", "1", 1)],
                vec![],
            ))
            .await;
    })
    .await;
    serving(open().unwrap(), async |mut store| {
        let found = store
            .send(&txn(vec![], vec![get("b"), get("c")], vec![]))
            .await;
        assert!(found.starts_with("3: ") && found.matches("mod_revision: 2").count() == 1);
        let mut watch = store.watch(2, false).await;
        assert!(next(&mut watch).await.created);
        let canceled = next(&mut watch).await;
        assert_eq!((canceled.canceled, canceled.compact_revision), (true, 4));
    })
    .await;
}

#[tokio::test]
async fn opens_after_an_interrupted_first_start() {
    let folder = tempfile::tempdir().unwrap();
    let unfinished = folder.path().join("jobs.new");
    std::fs::write(&unfinished, [0; 4096]).unwrap();
    Store::open(folder.path(), u64::MAX).unwrap();
    assert!(!unfinished.exists());
}

#[tokio::test]
async fn full_store_rejects_only_new_jobs() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::open(folder.path(), 0).unwrap();
    assert!(*store.is_full().borrow());
    serving(store, async |mut store| {
        let rejection = store
            .send(&txn(vec![], vec![put("b", "1", 0)], vec![]))
            .await;
        assert_eq!(
            rejection,
            "ResourceExhausted: etcdserver: mvcc: database space exceeded"
        );
        store.send(&TestRequest::Grant(1)).await;
        let others = [
            nested(vec![], vec![put("b", "1", 0)]),
            put("c", "1", 1),
            delete("d", ""),
        ];
        let done = store.send(&txn(vec![], others.into(), vec![])).await;
        assert!(done.starts_with("2: "), "{done}");
    })
    .await;
}

/// Returns the format version of the store in a folder, and the names of its tables.
fn layout(folder: &Path) -> (i64, Vec<String>) {
    let database = Database::open(folder.join("jobs.redb")).unwrap();
    let reading = database.begin_read().unwrap();
    let numbers = reading.open_table(TableDefinition::<&str, i64>::new("numbers"));
    let format = numbers.unwrap().get("format").unwrap().unwrap().value();
    let tables = reading.list_tables().unwrap();
    (format, tables.map(|table| table.name().into()).collect())
}

/// The scheduler's tests open the sample, which fails if the types of a table have changed.
#[tokio::test]
async fn new_file_has_the_layout_of_the_frozen_sample() {
    let sample = tempfile::tempdir().unwrap();
    let mut tar = Command::new("tar");
    tar.args([
        "--extract",
        "--file=../tests/samples/file-store-1-f03c9e26.tar.gz",
    ]);
    assert!(tar.arg("-C").arg(sample.path()).status().unwrap().success());

    let folder = tempfile::tempdir().unwrap();
    let copy = tempfile::tempdir().unwrap();
    // The writer thread locks the file, so the test reads a copy.
    let _store = Store::open(folder.path(), u64::MAX).unwrap();
    std::fs::copy(
        folder.path().join("jobs.redb"),
        copy.path().join("jobs.redb"),
    )
    .unwrap();
    assert_eq!(
        layout(copy.path()),
        layout(&sample.path().join("default-scheduler-0/store")),
        "see docs/reference/formats.md"
    );
}

#[test]
fn rejects_file_from_a_newer_release() {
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
    let rejection = Store::open(folder.path(), u64::MAX)
        .unwrap_err()
        .to_string();
    assert!(
        rejection.contains("its format is 2, but this release supports up to 1"),
        "{rejection}"
    );
}
