//! Controls whether several jobs may be written in one transaction.
//!
//! Jobs written in one transaction have the same revision. Dapr's scheduler identifies a job by its
//! revision, and would fire only one of these jobs (`go-etcd-cron`, `internal/engine/queue`).
//! Before a rollback to Dapr's scheduler, each job must therefore get its own revision again. One
//! key holds the group commit state for all replicas (docs/adr/0018):
//!
//! ```text
//!  off, or absent ──► on ◄──► separating ──► off
//! ```
//!
//! etcd applies a group of job writes only in the state `on`. In the other states, even a replica
//! that has missed the state change cannot write a group.

use std::{
    collections::HashSet,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use futures::{StreamExt, TryStreamExt, stream};
use tonic::Status;
use trilby_k8s::PodEvents;
use trilby_proto::etcd::{KeyValue, TxnRequest, compare::TargetUnion};
use trilby_scheduler_core::name::JOBS;

use crate::{
    etcd::{
        Client, Pages, fence,
        request::{expect, put, put_despite_alarm},
    },
    events,
};

const KEY: &str = "trilby/group-commit";
/// Group commit state in which jobs may share revisions. Replicas may write several jobs in one
/// transaction.
const ON: &str = "on";
/// State in which jobs may still share revisions, but replicas write each job separately.
const SEPARATING: &str = "separating";
/// State in which no jobs share a revision.
const OFF: &str = "off";
/// A key that is written whenever a job is rewritten to give it a new revision.
const REWRITE_KEY: &str = "trilby/last-rewrite";
const PAGE_KEYS: usize = 1000;
/// The number of jobs that are rewritten concurrently, so that they share an `fsync`.
const CONCURRENCY: usize = 64;

/// Reads and changes the group commit state. Clones share this replica's view of the state.
#[derive(Clone, Debug)]
pub(crate) struct GroupCommit {
    etcd: Client,
    is_enabled: Arc<AtomicBool>,
    pod_events: PodEvents,
}

/// Makes a transaction with nested job writes conditional on the state `on`.
///
/// Also adds a put operation at the top level of the transaction, because etcd does not apply its
/// space quota to nested puts.
pub(crate) fn guard(mut transaction: TxnRequest) -> TxnRequest {
    let is_on = expect(KEY, TargetUnion::Value(ON.into()));
    transaction.compare.push(is_on);
    transaction.success.push(put(KEY, ON, 0));
    transaction
}

/// Returns true if any jobs were rewritten after `revision` because they shared a revision. A job
/// can then have a newer revision even though no client has written it.
///
/// # Errors
/// Returns an error if etcd rejects the request.
pub(crate) async fn has_rewritten_since(etcd: &Client, revision: i64) -> Result<bool, Status> {
    let last = etcd.get(REWRITE_KEY.to_owned()).await?;
    Ok(last.is_some_and(|last| last.mod_revision > revision))
}

// === impl GroupCommit ===

impl GroupCommit {
    /// Creates a handle with group commit initially disabled.
    pub(crate) fn new(etcd: Client, pod_events: PodEvents) -> Self {
        Self {
            etcd,
            is_enabled: Arc::default(),
            pod_events,
        }
    }

    /// Returns true if this replica expects etcd to accept grouped job writes.
    pub(crate) fn is_enabled(&self) -> bool {
        self.is_enabled.load(Ordering::Relaxed)
    }

    /// Enables group commit. All replicas must have allowed group commit at `revision`. If the set
    /// of replicas may have changed since then, returns false and leaves the stored state
    /// unchanged.
    ///
    /// # Errors
    /// Returns an error if etcd rejects the request.
    pub(crate) async fn enable(&self, revision: i64) -> Result<bool, Status> {
        let response = self.etcd.transact(TxnRequest {
            compare: vec![fence::not_raised_since(revision)],
            success: vec![put_despite_alarm(KEY, ON, 0)],
            failure: Vec::new(),
        });
        let is_enabled = response.await?.succeeded;
        self.is_enabled.store(is_enabled, Ordering::Relaxed);
        Ok(is_enabled)
    }

    /// Stops this replica from grouping job writes.
    pub(crate) fn disable(&self) {
        self.is_enabled.store(false, Ordering::Relaxed);
    }

    /// Returns true if no jobs share a revision.
    ///
    /// # Errors
    /// Returns an error if etcd rejects the request.
    pub(crate) async fn is_off(&self) -> Result<bool, Status> {
        let state = self.etcd.get(KEY.to_owned()).await?;
        Ok(state.is_none_or(|state| state.value == OFF))
    }

    /// Disables group commit for all replicas, and returns once no jobs share a revision. Several
    /// replicas can run this concurrently. If a call is canceled, the next call finishes the work.
    ///
    /// # Errors
    /// Returns an error if etcd rejects a request.
    pub(crate) async fn separate(&self) -> Result<(), Status> {
        tracing::info!("disabling group commit; rewriting the jobs that share a revision");
        self.change_state(ON, SEPARATING).await?;
        let rewritten_jobs = self.rewrite_all().await?;
        self.change_state(SEPARATING, OFF).await?;
        events::group_commit_disabled(&self.pod_events, rewritten_jobs);
        Ok(())
    }

    /// Gives each job its own revision. Where jobs share a revision, all but the first are
    /// rewritten. Returns the number of rewritten jobs.
    async fn rewrite_all(&self) -> Result<usize, Status> {
        let mut pages = Pages::new(&self.etcd, JOBS, PAGE_KEYS);
        let (mut revisions, mut count) = (HashSet::new(), 0);
        while let Some(mut page) = pages.next().await? {
            page.keys.retain(|job| !revisions.insert(job.mod_revision));
            count += page.keys.len();
            let jobs = stream::iter(page.keys).map(Ok);
            jobs.try_for_each_concurrent(CONCURRENCY, |job| self.rewrite(job))
                .await?;
        }
        Ok(count)
    }

    /// Gives a job a new revision, unless the job was modified since it was read. The record is
    /// unchanged, so the job's counter stays valid.
    async fn rewrite(&self, job: KeyValue) -> Result<(), Status> {
        let transaction = TxnRequest {
            compare: vec![expect(
                job.key.clone(),
                TargetUnion::ModRevision(job.mod_revision),
            )],
            success: vec![
                put_despite_alarm(job.key, job.value, 0),
                put_despite_alarm(REWRITE_KEY, "", 0),
            ],
            failure: Vec::new(),
        };
        self.etcd.transact(transaction).await.map(drop)
    }

    /// Changes the stored state from `from` to `to`. Does nothing if the state is not `from`.
    async fn change_state(&self, from: &'static str, to: &'static str) -> Result<(), Status> {
        let attempt = || TxnRequest {
            compare: vec![expect(KEY, TargetUnion::Value(from.into()))],
            success: vec![put_despite_alarm(KEY, to, 0)],
            failure: Vec::new(),
        };
        self.etcd
            .transact_fenced(attempt, &mut false)
            .await
            .map(drop)
    }
}
