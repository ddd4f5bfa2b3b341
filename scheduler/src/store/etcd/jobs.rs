//! The job store on etcd, with the same keys and values as Dapr's scheduler.
//!
//! A transaction that times out is sent again. However, the first attempt may have been applied, or
//! may still be applied later. Every transaction here is therefore conditional on a revision, so
//! that no attempt can undo a later write by another client.
//!
//! Each job is written in its own transaction, because Dapr's scheduler identifies a job by its
//! revision (docs/adr/0018).

mod feed;
mod held;
mod keys;
mod membership;
mod migration;
mod prefetch;
mod progress;
mod read;
mod restore;

use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use tonic::{Status, service::Routes};
use trilby_model::{
    NamespacedName,
    job_list::{JobList, JobSearch},
};
use trilby_proto::{
    backup::v1::{Job as ExportedJob, recoveries_server::RecoveriesServer},
    etcd::{KeyValue, RequestOp, TxnRequest, compare::TargetUnion},
    replicas::v1::replicas_server::ReplicasServer,
};
use trilby_scheduler_core::{
    Ownership, Priority, Restore, Usage, Write, WriteResult, backlog::Share, etcd::keys::JOBS,
    usage::LARGE_JOB,
};

pub(super) use self::migration::Migration;
use self::{
    feed::Feed,
    keys::{counter_key, job_key, name},
    membership::Membership,
};
use super::{
    client::{
        Client, Pages,
        request::{delete, expect, first_key, get, nested, put, unmodified_since},
    },
    replicas::ReplicasApi,
    server::{Capacity, check_in_process_restore},
};
use crate::{
    dispatcher::DispatcherHandle,
    store::{
        environment::Member,
        interface::{Batches, Export, Import, JobStore, Mark, Subscribers},
    },
};

/// Maximum number of jobs deleted per transaction. An external etcd allows 128 operations by
/// default.
const MAX_DELETES: usize = 100;
/// Number of conflicts with concurrent writes after which a write fails.
const MAX_CONFLICTS: usize = 5;
/// Maximum size of one page of a list or bulk delete, in bytes.
const MAX_PAGE_BYTES: u64 = 32 * 1024 * 1024;

/// A [`JobStore`] that uses an etcd cluster, or the in-process store through etcd's API. Methods
/// fail with the status that etcd returned.
#[derive(Debug)]
pub(crate) struct EtcdStore {
    pub(super) etcd: Client,
    pub(super) member: Member,
    /// True if this replica's ID is known to be unique among running processes. This is the case if
    /// this process runs the replica's etcd member or the file store.
    pub(super) is_unique: bool,
    /// The gRPC addresses of the other replicas in `--etcd-initial-cluster`.
    pub(super) peers: Vec<String>,
    /// The size of the stored jobs. [`JobStore::run`] keeps it up to date.
    pub(super) usage: Arc<Mutex<Usage>>,
    /// Set if this replica runs an etcd member.
    pub(super) capacity: Option<Capacity>,
    /// The migration of jobs from an in-process store to etcd, if one is configured.
    pub(super) migration: Option<Migration>,
    /// Set if this replica runs an etcd member with mTLS.
    pub(super) replicas: Option<ReplicasApi>,
}

// === impl EtcdStore ===

#[tonic::async_trait]
impl JobStore for EtcdStore {
    fn ownership(&self) -> Ownership {
        Ownership::Partitioned
    }

    async fn create(&self, name: &str, record: Bytes, priority: Priority) -> Result<bool, Status> {
        self.admit(&record, priority).await?;
        held::create(&self.etcd, name, record).await
    }

    async fn replace(&self, name: &str, record: Bytes, priority: Priority) -> Result<(), Status> {
        self.admit(&record, priority).await?;
        self.write(name, Some(record)).await
    }

    async fn get(&self, name: &str) -> Result<Option<Bytes>, Status> {
        held::get(&self.etcd, name).await
    }

    async fn delete(&self, name: &str) -> Result<(), Status> {
        self.wait_for_migration().await?;
        self.write(name, None).await
    }

    fn list(&self, prefix: &str) -> Batches {
        let etcd = self.etcd.clone();
        let pages = read::without_progress(&etcd, prefix, self.page_keys(prefix));
        pages
            .and_then(move |jobs| held::omit(etcd.clone(), jobs))
            .boxed()
    }

    fn export(&self, prefix: &str) -> Batches {
        read::with_progress(self.etcd.clone(), prefix, self.page_keys(prefix)).boxed()
    }

    async fn mark(&self) -> Result<Mark, Status> {
        self.etcd.revision().await.map(Mark)
    }

    /// Each page is deleted in its own transaction, so that a large delete cannot block etcd.
    async fn delete_prefix(&self, prefix: &str, mut up_to: Option<Mark>) -> Result<usize, Status> {
        self.wait_for_migration().await?;
        let page_keys = self.page_keys(prefix).min(MAX_DELETES);
        let mut pages = Pages::new(&self.etcd, &job_key(prefix), page_keys);
        let mut deleted = 0;
        while let Some(page) = pages.next().await? {
            let Mark(up_to) = *up_to.get_or_insert(Mark(page.revision));
            let jobs = page.keys.into_iter();
            let old = jobs.filter(|job| job.mod_revision <= up_to);
            let operations: Vec<_> = old.map(delete_unless_modified).collect();
            if !operations.is_empty() {
                deleted += operations.len();
                self.etcd.apply(operations).await?;
            }
        }
        Ok(deleted)
    }

    async fn advance(&self, writes: &[Write]) -> Result<Vec<Option<WriteResult>>, Status> {
        progress::store(&self.etcd, writes).await
    }

    async fn check_space(&self, bytes: u64) -> Result<(), Status> {
        match &self.capacity {
            Some(capacity) => capacity.check_restore(bytes).await,
            None => check_in_process_restore(&self.etcd, bytes),
        }
    }

    async fn restore(&self) -> Result<Option<Restore>, Status> {
        let (restore, _) = restore::read(&self.etcd).await?;
        Ok(restore)
    }

    async fn swap_restore(
        &self,
        current: Option<&Restore>,
        next: Option<&Restore>,
    ) -> Result<bool, Status> {
        restore::swap(&self.etcd, current, next).await
    }

    async fn import(&self, restore: &Restore, job: ExportedJob) -> Result<Import, Status> {
        self.admit(&job.record, Priority::NewWork).await?;
        restore::import(&self.etcd, restore, job).await
    }

    async fn search(&self, search: JobSearch, dispatcher: &DispatcherHandle) -> Option<JobList> {
        dispatcher.list(search).await
    }

    async fn backlog(&self, app: NamespacedName, dispatcher: &DispatcherHandle) -> Option<Share> {
        dispatcher.backlog(app).await
    }

    async fn export_volume(&self, id: &str) -> Result<Export, Status> {
        match &self.replicas {
            Some(replicas) => replicas.recovery.export(id).await,
            None => Err(Status::failed_precondition(
                "this scheduler does not run an etcd cluster of its own; omit --from",
            )),
        }
    }

    fn replica_services(&self) -> Routes {
        let service = self.replicas.clone().map(ReplicasServer::new);
        service.map_or_default(Routes::new)
    }

    fn admin_services(&self) -> Routes {
        let recovery = self.replicas.as_ref().map(|api| api.recovery.clone());
        let service = recovery.map(RecoveriesServer::new);
        service.map_or_default(Routes::new)
    }

    async fn run(&self, subscribers: Subscribers, stopping: CancellationToken) {
        let membership = Membership::new(
            &self.member,
            self.is_unique,
            self.peers.clone(),
            &self.etcd,
            &subscribers.dispatcher,
        );
        let feed = Feed {
            etcd: self.etcd.clone(),
            dispatcher: subscribers.dispatcher.source(),
            hosts: subscribers.hosts,
            usage: self.usage.clone(),
            pod_events: self.member.pod_events.clone(),
        };
        // Both run in one task, so the feed cannot report a quorum that the replica has just left.
        tokio::join!(feed.run(membership.quorum()), membership.run(stopping));
    }
}

impl EtcdStore {
    /// Returns a store for a single replica that runs no etcd member.
    #[cfg(test)]
    pub(crate) fn for_tests(etcd: Client) -> Self {
        Self {
            etcd,
            member: Member::for_tests(),
            is_unique: true,
            peers: Vec::new(),
            usage: Arc::default(),
            capacity: None,
            migration: None,
            replicas: None,
        }
    }

    /// Writes or deletes a job, unless its key was modified after this call began.
    ///
    /// The first attempt is conditional on the last revision that this replica has seen. That
    /// revision is usually recent enough, so no extra read is needed.
    async fn write(&self, name: &str, record: Option<Bytes>) -> Result<(), Status> {
        // A conflict would send a large record through Raft twice, so read the current revision
        // first.
        let mut is_current = record
            .as_ref()
            .is_some_and(|record| record.len() > LARGE_JOB);
        let mut revision = if is_current {
            self.etcd.revision().await?
        } else {
            self.etcd.last_seen_revision()
        };
        for _ in 0..MAX_CONFLICTS {
            let mut is_in_doubt = false;
            let transaction = || replacement(name, record.clone(), revision);
            let response = self
                .etcd
                .transact_fenced(transaction, &mut is_in_doubt)
                .await?;
            let next_revision = response.header.unwrap_or_default().revision;
            let Some(found) = first_key(response) else {
                return Ok(());
            };
            if Some(found.value) == record {
                return Ok(());
            }
            // Another write that happened during this call can be treated as the later one, unless
            // it required that the job did not exist.
            if is_current && (record.is_none() || found.version > 1) {
                return Ok(());
            }
            if is_in_doubt {
                break;
            }
            revision = next_revision;
            is_current = true;
        }
        Err(Status::unavailable(format!(
            "job {name} was modified concurrently, and this request may or may not have been applied"
        )))
    }

    /// Returns the number of jobs per page for reading the jobs with this prefix.
    fn page_keys(&self, prefix: &str) -> usize {
        let keys = MAX_PAGE_BYTES / self.usage.lock().largest(prefix);
        keys.try_into().unwrap_or(usize::MAX)
    }

    async fn admit(&self, record: &[u8], priority: Priority) -> Result<(), Status> {
        match &self.capacity {
            Some(capacity) => capacity.admit(record.len(), priority).await,
            None => Ok(()),
        }
    }

    async fn wait_for_migration(&self) -> Result<(), Status> {
        match &self.migration {
            Some(migration) => migration.finished().await,
            None => Ok(()),
        }
    }
}

/// Returns a transaction that overwrites or deletes a job. In both cases, the transaction also
/// deletes the job's counter. If the job was modified after `revision`, the transaction only reads
/// the job.
fn replacement(name: &str, record: Option<Bytes>, revision: i64) -> TxnRequest {
    let key = Bytes::from(job_key(name));
    let job = match record {
        Some(record) => put(key.clone(), record, 0),
        None => delete(key.clone()),
    };
    TxnRequest {
        compare: vec![unmodified_since(key.clone(), revision)],
        success: vec![job, delete(counter_key(name))],
        failure: vec![get(key)],
    }
}

fn delete_unless_modified(job: KeyValue) -> RequestOp {
    let counter = delete(counter_key(name(&job, JOBS)));
    nested(TxnRequest {
        compare: vec![expect(
            job.key.clone(),
            TargetUnion::ModRevision(job.mod_revision),
        )],
        success: vec![delete(job.key), counter],
        failure: Vec::new(),
    })
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;
    use crate::store::etcd::server::with_test_store;

    #[rstest]
    #[case::overwrite(Some("first"))]
    #[case::delete(None)]
    #[tokio::test]
    async fn a_resent_transaction_does_not_undo_a_later_write(
        #[case] record: Option<&'static str>,
    ) {
        with_test_store(async |etcd| {
            let store = EtcdStore::for_tests(etcd.clone());
            let revision = etcd.revision().await.unwrap();
            let transaction = replacement("a", record.map(Bytes::from), revision);
            assert!(etcd.transact(transaction.clone()).await.unwrap().succeeded);
            store
                .replace("a", "second".into(), Priority::NewWork)
                .await
                .unwrap();

            etcd.transact(transaction).await.unwrap();
            assert_eq!(store.get("a").await.unwrap().unwrap(), "second");
        })
        .await;
    }
}
