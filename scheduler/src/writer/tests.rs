use std::collections::HashSet;

use futures::{FutureExt, future::join_all};
use trilby_k8s::PodEvents;
use trilby_proto::etcd::KeyValue;
use trilby_scheduler_core::name::JOBS;

use super::*;
use crate::{
    dispatcher::Dispatcher,
    etcd::{fence, with_test_store},
    job_store::JobStore,
    metrics::Metrics,
};

/// The job store of one replica, with group commit enabled.
pub(crate) struct Fixture {
    pub(crate) store: JobStore,
    pub(crate) group_commit: GroupCommit,
}

impl Fixture {
    pub(crate) async fn start(etcd: &Client) -> Self {
        let (_, events, _) = Dispatcher::new(0, Metrics::default(), PodEvents::default());
        let group_commit = GroupCommit::new(etcd.clone(), PodEvents::default());
        let revision = etcd.revision().await.unwrap();
        assert!(group_commit.enable(revision).await.unwrap());
        let (writer, jobs) = Writer::new(etcd.clone(), group_commit.clone(), &events, 1);
        let (sender, progress) = mpsc::unbounded_channel();
        #[expect(clippy::disallowed_methods, reason = "the task ends with the test")]
        tokio::spawn(async move {
            let _open = sender;
            writer.run(progress).await;
        });
        Self {
            store: JobStore::new(etcd.clone(), jobs, None, None),
            group_commit,
        }
    }

    /// Creates jobs concurrently, and returns whether each job was stored.
    pub(crate) async fn create(&self, names: &[&str]) -> Vec<bool> {
        let create = async |(index, name): (u8, &&str)| {
            self.store
                .create(name, vec![index], Commit::Grouped)
                .await
                .unwrap()
        };
        join_all((0..).zip(names).map(create)).await
    }
}

async fn jobs(etcd: &Client) -> Vec<KeyValue> {
    etcd.snapshot(JOBS).await.unwrap().0
}

/// Returns the number of distinct revisions among the stored jobs.
pub(crate) async fn revisions(etcd: &Client) -> usize {
    let revisions = jobs(etcd).await.into_iter().map(|job| job.mod_revision);
    revisions.collect::<HashSet<_>>().len()
}

#[tokio::test]
async fn concurrent_writes_share_a_transaction_and_keep_their_own_results() {
    with_test_store(async |etcd| {
        let replica = Fixture::start(&etcd).await;
        replica.create(&["taken"]).await;
        let stored = replica.create(&["a", "taken", "b", "a"]).await;
        assert_eq!(stored, [true, false, true, false]);
        assert_eq!((jobs(&etcd).await.len(), revisions(&etcd).await), (3, 2));
    })
    .await;
}

#[tokio::test]
async fn canceled_write_is_not_sent() {
    with_test_store(async |etcd| {
        let replica = Fixture::start(&etcd).await;
        let abandoned = replica
            .store
            .create("abandoned", vec![1], Commit::Grouped)
            .now_or_never();
        assert!(abandoned.is_none());
        replica.create(&["next"]).await;
        assert_eq!(replica.store.get("abandoned").await.unwrap(), None);
    })
    .await;
}

#[tokio::test]
async fn disabling_gives_each_job_its_own_revision_even_if_another_replica_lags() {
    with_test_store(async |etcd| {
        let (lagging, other) = (Fixture::start(&etcd).await, Fixture::start(&etcd).await);
        lagging.create(&["a", "b", "c"]).await;
        let before = jobs(&etcd).await;

        other.group_commit.separate().await.unwrap();
        assert_eq!(lagging.create(&["d", "e"]).await, [true, true]);

        assert_eq!(revisions(&etcd).await, 5);
        for (before, after) in before.iter().zip(jobs(&etcd).await) {
            assert_eq!(before.value, after.value);
        }
    })
    .await;
}

#[tokio::test]
async fn group_commit_is_not_enabled_if_replicas_changed_since_the_decision() {
    with_test_store(async |etcd| {
        let group_commit = GroupCommit::new(etcd.clone(), PodEvents::default());
        let revision = etcd.revision().await.unwrap();
        etcd.apply(vec![fence::raise()]).await.unwrap();
        assert!(!group_commit.enable(revision).await.unwrap());
        assert!(group_commit.is_off().await.unwrap() && !group_commit.is_enabled());
    })
    .await;
}

#[tokio::test]
async fn a_bulk_delete_does_not_report_success_if_it_skipped_rewritten_jobs() {
    with_test_store(async |etcd| {
        let replica = Fixture::start(&etcd).await;
        replica.create(&["a", "b", "c"]).await;
        let revision = replica.store.revision().await.unwrap();
        replica.group_commit.separate().await.unwrap();

        let late = replica.store.delete_all("", 10, Some(revision)).await;
        assert_eq!(late.unwrap_err().code(), tonic::Code::Unavailable);
        replica.store.delete_all("", 10, None).await.unwrap();
        assert!(jobs(&etcd).await.is_empty());
    })
    .await;
}
