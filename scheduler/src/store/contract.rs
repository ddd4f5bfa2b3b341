//! The tests that every [`JobStore`] must pass. To test another store, add it to [`Backend`].

mod backend;
mod firing;

use bytes::Bytes;
use futures::{TryStreamExt, future::try_join_all};
use prost::Message;
use rstest::rstest;
use trilby_proto::backup::v1::Job as ExportedJob;
use trilby_scheduler_core::{
    Priority::NewWork, Restore, StoredJob, Version, Write, WriteResult, engine::Change,
    record::Counter,
};

use self::backend::Backend;
use super::interface::{Import, JobStore, exported};

/// Returns the jobs whose names start with `prefix`, with their progress.
async fn list(store: &dyn JobStore, prefix: &str) -> Vec<StoredJob> {
    store.export(prefix).try_concat().await.unwrap()
}

async fn names(store: &dyn JobStore) -> Vec<String> {
    let jobs = list(store, "").await;
    jobs.into_iter().map(|job| job.name).collect()
}

/// Stores a job, and returns the stored version.
async fn put(store: &dyn JobStore, name: &str, record: &'static str) -> StoredJob {
    store.replace(name, record.into(), NewWork).await.unwrap();
    list(store, name).await.remove(0)
}

async fn advance(store: &dyn JobStore, job: &StoredJob, change: Change) -> WriteResult {
    let version = Version {
        revision: job.revision,
        name: job.name.as_str().into(),
    };
    let results = store.advance(&[Write { version, change }]).await;
    results.unwrap().remove(0).unwrap()
}

fn counter(count: u32) -> Counter {
    Counter {
        count,
        ..Counter::default()
    }
}

/// Returns the change that stores a job's first progress.
fn first_progress(count: u32) -> Change {
    Change::Count {
        counter: counter(count),
        replaces: 0,
        due: jiff::Timestamp::MAX,
    }
}

fn restore(id: u64) -> Restore {
    Restore {
        id,
        ..Restore::default()
    }
}

fn finished(restore: &Restore) -> Restore {
    Restore {
        finished_at: Some(1),
        ..restore.clone()
    }
}

fn backed_up(name: &str) -> ExportedJob {
    ExportedJob {
        name: name.to_owned(),
        record: Vec::new(),
        progress: counter(3).encode_to_vec(),
    }
}

#[rstest]
#[tokio::test]
#[ignore = "needs etcd and PostgreSQL"]
async fn create_keeps_an_existing_job(
    #[values(Backend::Etcd, Backend::InProcess, Backend::Postgres)] backend: Backend,
) {
    backend
        .test(async |store| {
            assert!(store.create("a", "first".into(), NewWork).await.unwrap());
            assert!(!store.create("a", "second".into(), NewWork).await.unwrap());
            assert_eq!(store.get("a").await.unwrap().unwrap(), "first");
            for _ in 0..2 {
                store.delete("a").await.unwrap();
                assert_eq!(store.get("a").await.unwrap(), None);
            }
        })
        .await;
}

#[rstest]
#[tokio::test]
#[ignore = "needs etcd and PostgreSQL"]
async fn a_new_version_has_no_progress_and_ignores_the_writes_of_the_old_one(
    #[values(Backend::Etcd, Backend::InProcess, Backend::Postgres)] backend: Backend,
) {
    backend
        .test(async |store| {
            let old = put(&*store, "a", "old").await;
            advance(&*store, &old, first_progress(1)).await;
            let new = put(&*store, "a", "new").await;
            assert_eq!(new.counter, None);

            for change in [first_progress(2), Change::Finish] {
                assert_eq!(
                    advance(&*store, &old, change).await,
                    WriteResult::JobModified
                );
            }
            assert_eq!(exported(list(&*store, "a").await.remove(0)), exported(new));
        })
        .await;
}

#[rstest]
#[tokio::test]
#[ignore = "needs etcd and PostgreSQL"]
async fn a_late_write_neither_undoes_progress_nor_recreates_a_finished_job(
    #[values(Backend::Etcd, Backend::InProcess, Backend::Postgres)] backend: Backend,
) {
    backend
        .test(async |store| {
            let job = put(&*store, "a", "record").await;
            let applied = advance(&*store, &job, first_progress(9)).await;
            let stored = list(&*store, "a").await.remove(0).counter.unwrap();
            assert_eq!(stored.value, counter(9).encode_to_vec());
            let revision = stored.revision;
            assert_eq!(applied, WriteResult::Applied { revision });

            let late = advance(&*store, &job, first_progress(1)).await;
            assert_eq!(late, WriteResult::CounterModified(Some(stored)));
            advance(&*store, &job, Change::Finish).await;
            let late = advance(&*store, &job, first_progress(1)).await;
            assert_eq!(late, WriteResult::JobModified);
            assert!(names(&*store).await.is_empty());
        })
        .await;
}

#[rstest]
#[tokio::test]
#[ignore = "needs etcd and PostgreSQL"]
async fn list_and_export_return_each_job_once_and_in_order(
    #[values(Backend::Etcd, Backend::InProcess, Backend::Postgres)] backend: Backend,
) {
    backend
        .test(async |store| {
            let listed: Vec<_> = (0..700).map(|number| format!("b{number:03}")).collect();
            let all = listed.iter().map(String::as_str).chain(["a", "c"]);
            let created = all.map(|name| store.create(name, Bytes::new(), NewWork));
            try_join_all(created).await.unwrap();
            for job in list(&*store, "b").await.iter().step_by(100) {
                advance(&*store, job, first_progress(1)).await;
            }

            let jobs: Vec<_> = store.list("b").try_concat().await.unwrap();
            assert!(jobs.iter().map(|job| &job.name).eq(&listed));
            let jobs = list(&*store, "b").await;
            assert!(jobs.iter().map(|job| &job.name).eq(&listed));
            let fired = jobs.iter().filter(|job| job.counter.is_some());
            assert!(fired.map(|job| &job.name).eq(listed.iter().step_by(100)));
        })
        .await;
}

#[rstest]
#[tokio::test]
#[ignore = "needs etcd and PostgreSQL"]
async fn delete_prefix_keeps_jobs_written_after_the_mark(
    #[values(Backend::Etcd, Backend::InProcess, Backend::Postgres)] backend: Backend,
) {
    backend
        .test(async |store| {
            for name in ["a", "b-old", "b-overwritten"] {
                put(&*store, name, "record").await;
            }
            let mark = store.mark().await.unwrap();
            for name in ["b-new", "b-overwritten"] {
                put(&*store, name, "newer").await;
            }
            assert_eq!(store.delete_prefix("b", Some(mark)).await.unwrap(), 1);
            assert_eq!(names(&*store).await, ["a", "b-new", "b-overwritten"]);
            assert_eq!(store.delete_prefix("b", None).await.unwrap(), 2);
        })
        .await;
}

#[rstest]
#[tokio::test]
#[ignore = "needs etcd and PostgreSQL"]
async fn only_one_restore_is_unfinished_at_a_time(
    #[values(Backend::Etcd, Backend::InProcess, Backend::Postgres)] backend: Backend,
) {
    backend
        .test(async |store| {
            let [first, second] = [1, 2].map(restore);
            assert!(store.swap_restore(None, Some(&first)).await.unwrap());
            assert!(!store.swap_restore(None, Some(&second)).await.unwrap());
            assert!(!store.swap_restore(Some(&second), None).await.unwrap());
            assert_eq!(store.restore().await.unwrap().as_ref(), Some(&first));
            assert!(store.swap_restore(Some(&first), None).await.unwrap());
            assert_eq!(store.restore().await.unwrap(), None);
        })
        .await;
}

#[rstest]
#[tokio::test]
#[ignore = "needs etcd and PostgreSQL"]
async fn import_keeps_progress_and_existing_jobs_and_ends_with_its_restore(
    #[values(Backend::Etcd, Backend::InProcess, Backend::Postgres)] backend: Backend,
) {
    backend
        .test(async |store| {
            let restore = restore(1);
            let import = async |name| store.import(&restore, backed_up(name)).await.unwrap();
            let existing = put(&*store, "existing", "record").await;
            assert_eq!(import("early").await, Import::RestoreEnded);

            store.swap_restore(None, Some(&restore)).await.unwrap();
            for _ in 0..2 {
                assert_eq!(import("restored").await, Import::Stored);
                assert_eq!(import("existing").await, Import::NameTaken);
            }
            let last = finished(&restore);
            store
                .swap_restore(Some(&restore), Some(&last))
                .await
                .unwrap();
            assert_eq!(store.restore().await.unwrap(), Some(last));
            assert_eq!(import("late").await, Import::RestoreEnded);

            let [kept, restored] = list(&*store, "").await.try_into().unwrap();
            assert_eq!(exported(kept), exported(existing));
            assert!(restore.includes(&restored.value));
            assert_eq!(exported(restored).progress, backed_up("").progress);
        })
        .await;
}

#[rstest]
#[tokio::test]
#[ignore = "needs etcd and PostgreSQL"]
async fn restored_jobs_exist_for_apps_only_after_the_restore(
    #[values(Backend::Etcd, Backend::InProcess, Backend::Postgres)] backend: Backend,
) {
    backend
        .test(async |store| {
            let restore = restore(1);
            let create = async |name| store.create(name, "new".into(), NewWork).await.unwrap();
            let listed = async || {
                let jobs: Vec<_> = store.list("").try_concat().await.unwrap();
                jobs.into_iter().map(|job| job.name).collect::<Vec<_>>()
            };
            store.swap_restore(None, Some(&restore)).await.unwrap();
            for name in ["created", "held"] {
                store.import(&restore, backed_up(name)).await.unwrap();
            }
            assert_eq!(store.get("held").await.unwrap(), None);
            assert!(create("created").await);
            assert_eq!(listed().await, ["created"]);
            let [created, _] = list(&*store, "").await.try_into().unwrap();
            assert_eq!((&*created.value, created.counter), (&b"new"[..], None));

            let last = finished(&restore);
            store
                .swap_restore(Some(&restore), Some(&last))
                .await
                .unwrap();
            assert!(!create("held").await);
            assert!(store.get("held").await.unwrap().is_some());
            assert_eq!(listed().await, ["created", "held"]);
        })
        .await;
}
