//! Reads, writes and deletes jobs in etcd.
//!
//! A transaction that times out is sent again. However, the first attempt may have been applied, or
//! may still be applied later. Every transaction here is therefore conditional on a revision, so
//! that no attempt can undo a later write by another client.
//!
//! Each job is written in its own transaction, because Dapr's scheduler identifies a job by its
//! revision (docs/adr/0018).

use bytes::Bytes;
use tokio::time::sleep;
use tonic::Status;
use trilby_proto::etcd::{KeyValue, RequestOp, TxnRequest, compare::TargetUnion};
use trilby_scheduler_core::{
    Priority,
    commit_queue::FINISH_DELAY,
    name::{COUNTERS, JOBS},
    usage::LARGE_JOB,
};

use crate::{
    etcd::{
        Capacity, Client, Pages,
        request::{delete, expect, first_key, get, nested, put, unmodified_since},
    },
    jobs::counter_key,
    migration::Migration,
};

/// Maximum number of jobs deleted per transaction. An external etcd allows 128 operations by
/// default.
const MAX_DELETES: usize = 100;
/// Number of conflicts with concurrent writes after which a write fails.
const MAX_CONFLICTS: usize = 5;

/// Provides access to the stored jobs. All job names are composed names, which include the
/// namespace and target. Methods fail with the status that etcd returned.
#[derive(Clone, Debug)]
pub(crate) struct JobStore {
    etcd: Client,
    /// Set if this replica runs an etcd member.
    capacity: Option<Capacity>,
    /// The migration of jobs from an in-process store to etcd, if one is configured.
    migration: Option<Migration>,
}

// === impl JobStore ===

impl JobStore {
    pub(crate) fn new(
        etcd: Client,
        capacity: Option<Capacity>,
        migration: Option<Migration>,
    ) -> Self {
        Self {
            etcd,
            capacity,
            migration,
        }
    }

    /// Returns the current revision of the store.
    pub(crate) async fn revision(&self) -> Result<i64, Status> {
        self.etcd.revision().await
    }

    /// Returns the record of a job, if it exists.
    pub(crate) async fn get(&self, name: &str) -> Result<Option<Bytes>, Status> {
        let found = self.etcd.get(format!("{JOBS}{name}")).await?;
        Ok(found.map(|found| found.value))
    }

    /// Starts a paginated read of the jobs whose names start with `prefix`.
    pub(crate) fn list(&self, prefix: &str, page_keys: usize) -> Pages {
        Pages::new(&self.etcd, &format!("{JOBS}{prefix}"), page_keys)
    }

    /// Stores a job unless a job with that name exists. Returns true if the job was stored.
    pub(crate) async fn create(
        &self,
        name: &str,
        record: Vec<u8>,
        priority: Priority,
    ) -> Result<bool, Status> {
        self.admit(&record, priority).await?;
        let record = Bytes::from(record);
        let create = || self.etcd.create(format!("{JOBS}{name}"), record.clone(), 0);
        if create().await? {
            return Ok(true);
        }
        // The existing job may have finished, with its deletion still waiting for a transaction.
        sleep(2 * FINISH_DELAY).await;
        create().await
    }

    /// Stores a job. If the job replaces an existing job, also deletes the old job's counter.
    pub(crate) async fn overwrite(
        &self,
        name: &str,
        record: Vec<u8>,
        priority: Priority,
    ) -> Result<(), Status> {
        self.admit(&record, priority).await?;
        self.replace(name, Some(record.into())).await
    }

    /// Deletes a job and its counter, if they exist.
    pub(crate) async fn delete(&self, name: &str) -> Result<(), Status> {
        self.wait_for_migration().await?;
        self.replace(name, None).await
    }

    /// Deletes the jobs whose names start with `prefix`, and returns the number of deleted jobs.
    ///
    /// Jobs written after revision `up_to` are kept. If `up_to` is `None`, jobs written after the
    /// start of this call are kept. Each page is deleted in its own transaction, so that a large
    /// delete cannot block etcd.
    pub(crate) async fn delete_all(
        &self,
        prefix: &str,
        page_keys: usize,
        mut up_to: Option<i64>,
    ) -> Result<usize, Status> {
        self.wait_for_migration().await?;
        let mut pages = self.list(prefix, page_keys.min(MAX_DELETES));
        let mut deleted = 0;
        while let Some(page) = pages.next().await? {
            let up_to = *up_to.get_or_insert(page.revision);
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

    /// Writes or deletes a job, unless its key was modified after this call began.
    ///
    /// The first attempt is conditional on the last revision that this replica has seen. That
    /// revision is usually recent enough, so no extra read is needed.
    async fn replace(&self, name: &str, record: Option<Bytes>) -> Result<(), Status> {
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
    let key = Bytes::from(format!("{JOBS}{name}"));
    let job = match record {
        Some(record) => put(key.clone(), record, 0),
        None => delete(key.clone()),
    };
    TxnRequest {
        compare: vec![unmodified_since(key.clone(), revision)],
        success: vec![job, delete(format!("{COUNTERS}{name}"))],
        failure: vec![get(key)],
    }
}

fn delete_unless_modified(job: KeyValue) -> RequestOp {
    let counter = delete(counter_key(&job));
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
    use crate::etcd::with_test_store;

    #[rstest]
    #[case::overwrite(Some("first"))]
    #[case::delete(None)]
    #[tokio::test]
    async fn a_resent_transaction_does_not_undo_a_later_write(
        #[case] record: Option<&'static str>,
    ) {
        with_test_store(async |etcd| {
            let store = JobStore::new(etcd.clone(), None, None);
            let revision = store.revision().await.unwrap();
            let transaction = replacement("a", record.map(Bytes::from), revision);
            assert!(etcd.transact(transaction.clone()).await.unwrap().succeeded);
            store
                .overwrite("a", "second".into(), Priority::NewWork)
                .await
                .unwrap();

            etcd.transact(transaction).await.unwrap();
            assert_eq!(store.get("a").await.unwrap().unwrap(), "second");
        })
        .await;
    }
}
