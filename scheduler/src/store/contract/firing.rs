//! The tests of [`JobStore::run`](crate::store::JobStore::run), with a real dispatcher.

use jiff::SignedDuration;
use prost::Message;
use prost_types::Any;
use rstest::rstest;
use trilby_proto::backup::v1::Job as ExportedJob;
use trilby_runtime::now;
use trilby_scheduler_core::{
    JobMetadata,
    Priority::NewWork,
    Spec,
    record::{Counter, Job, JobTargetMetadata, Target, TargetJob},
};

use super::{
    backend::{Backend, with_replica},
    finished, restore,
};
use crate::{dispatcher::JobStream, store::Store};

const PARTITION_ID: u64 = 7;
const DAY: SignedDuration = SignedDuration::from_hours(24);

/// Returns a daily job whose first tick was `days` ago.
fn daily(name: &str, days: i32) -> ExportedJob {
    let metadata = JobMetadata {
        app_id: "app".into(),
        namespace: "ns".into(),
        target: Some(JobTargetMetadata {
            target: Some(Target::Job(TargetJob {})),
        }),
        concurrency_key: None,
    };
    let spec = Spec {
        due_time: Some("0s".into()),
        schedule: Some("@every 24h".into()),
        metadata: Any::from_msg(&metadata).ok(),
        ..Spec::default()
    };
    let job = Job::new(spec, now() - DAY * days, PARTITION_ID).unwrap();
    ExportedJob {
        name: format!("app||ns||app||{name}"),
        record: job.encode_to_vec(),
        progress: Vec::new(),
    }
}

async fn create(store: &Store, name: &str) {
    let job = daily(name, 0);
    let created = store.create(&job.name, job.record.into(), NewWork).await;
    assert!(created.unwrap());
}

async fn next(stream: &JobStream) -> String {
    let (_, trigger) = stream.next().await.unwrap();
    trigger.delivery().unwrap().name
}

#[rstest]
#[tokio::test]
#[ignore = "needs etcd and PostgreSQL"]
async fn stored_and_new_jobs_fire(
    #[values(Backend::Etcd, Backend::InProcess, Backend::Postgres)] backend: Backend,
) {
    backend
        .with_store(async |store| {
            with_replica(&store, async |_| create(&store, "stored").await).await;
            with_replica(&store, async |stream| {
                assert_eq!(next(&stream).await, "stored");
                create(&store, "new").await;
                assert_eq!(next(&stream).await, "new");
            })
            .await;
        })
        .await;
}

/// Each restored job has been due for longer than the new job that fires during the restore. It
/// would therefore fire first if it were not held.
#[rstest]
#[tokio::test]
#[ignore = "needs etcd and PostgreSQL"]
async fn restored_jobs_fire_only_after_the_restore_and_continue_from_their_progress(
    #[values(Backend::Etcd, Backend::InProcess, Backend::Postgres)] backend: Backend,
) {
    backend
        .with_store(async |store| {
            let restore = restore(1);
            let last_tick = now() - DAY * 2;
            let progress = Counter {
                job_partition_id: PARTITION_ID,
                count: 4,
                last_trigger: Some(std::time::SystemTime::from(last_tick).into()),
                attempts: 0,
            };
            let import = async |name| {
                let progress = progress.encode_to_vec();
                let job = ExportedJob {
                    progress,
                    ..daily(name, 5)
                };
                store.import(&restore, job).await.unwrap();
            };
            with_replica(&store, async |_| {
                store.swap_restore(None, Some(&restore)).await.unwrap();
                import("loaded").await;
                create(&store, "stored").await;
            })
            .await;
            with_replica(&store, async |stream| {
                assert_eq!(next(&stream).await, "stored");
                import("watched").await;
                create(&store, "new").await;
                assert_eq!(next(&stream).await, "new");

                let last = finished(&restore);
                store
                    .swap_restore(Some(&restore), Some(&last))
                    .await
                    .unwrap();
                for _ in ["loaded", "watched"] {
                    let (_, trigger) = stream.next().await.unwrap();
                    assert_eq!(trigger.due, last_tick + DAY);
                }
            })
            .await;
        })
        .await;
}
