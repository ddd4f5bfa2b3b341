//! The etcd transactions that record a restore and import its jobs.

use prost::Message;
use tonic::Status;
use trilby_proto::{
    backup::v1::Job as ExportedJob,
    etcd::{Compare, KeyValue, RequestOp, TxnRequest, compare::TargetUnion},
};
use trilby_scheduler_core::{Restore, etcd::keys::RESTORE};

use super::keys::{counter_key, job_key};
use crate::store::{
    etcd::client::{
        Client,
        request::{delete, expect, first_key, get, keys_read, nested, put},
    },
    interface::Import,
};

/// Returns the last restore, and the revision at which it was read.
pub(super) async fn read(etcd: &Client) -> Result<(Option<Restore>, i64), Status> {
    let (keys, revision) = etcd.snapshot(RESTORE).await?;
    let found = keys.iter().find(|found| found.key == RESTORE);
    Ok((found.and_then(decode), revision))
}

/// Returns the restore that is stored under the key [`RESTORE`].
pub(super) fn decode(found: &KeyValue) -> Option<Restore> {
    let restore = Restore::decode(&*found.value);
    restore
        .inspect_err(|error| tracing::warn!(%error, "failed to decode the last restore"))
        .ok()
}

/// Implements [`crate::store::JobStore::swap_restore`].
pub(super) async fn swap(
    etcd: &Client,
    current: Option<&Restore>,
    next: Option<&Restore>,
) -> Result<bool, Status> {
    let transaction = TxnRequest {
        compare: vec![is_current(current)],
        success: vec![match next {
            Some(next) => put_restore(etcd, next),
            None => delete(RESTORE),
        }],
        failure: vec![get(RESTORE)],
    };
    let response = etcd
        .transact_fenced(|| transaction.clone(), &mut false)
        .await?;
    Ok(response.succeeded || first_key(response).as_ref().and_then(decode).as_ref() == next)
}

/// Returns the operation that stores `restore`. The in-process store accepts nested puts even when
/// it is full, so that a restore can still be aborted.
fn put_restore(etcd: &Client, restore: &Restore) -> RequestOp {
    let put = put(RESTORE, restore.encode_to_vec(), 0);
    if etcd.in_process.is_none() {
        return put;
    }
    nested(TxnRequest {
        success: vec![put],
        ..TxnRequest::default()
    })
}

/// Implements [`crate::store::JobStore::import`]. A late attempt has no effect after the restore has
/// ended, so the transaction needs no fence.
pub(super) async fn import(
    etcd: &Client,
    restore: &Restore,
    mut job: ExportedJob,
) -> Result<Import, Status> {
    restore.mark(&mut job.record);
    let key = job_key(&job.name);
    let mut transaction = creation(job);
    transaction.compare.push(is_current(Some(restore)));
    transaction.failure = vec![get(RESTORE), get(key)];
    let response = etcd.transact(transaction).await?;
    if response.succeeded {
        return Ok(Import::Stored);
    }
    let mut found = keys_read(response);
    let current = found.next().flatten().as_ref().and_then(decode);
    let existing = found.next().flatten();
    Ok(if current.as_ref() != Some(restore) {
        Import::RestoreEnded
    } else if existing.is_some_and(|existing| restore.includes(&existing.value)) {
        Import::Stored
    } else {
        Import::NameTaken
    })
}

/// Returns a transaction that stores a job with its progress, unless a job with that name exists.
pub(super) fn creation(job: ExportedJob) -> TxnRequest {
    let key = job_key(&job.name);
    let counter = if job.progress.is_empty() {
        delete(counter_key(&job.name))
    } else {
        put(counter_key(&job.name), job.progress, 0)
    };
    TxnRequest {
        compare: vec![expect(key.clone(), TargetUnion::CreateRevision(0))],
        success: vec![put(key, job.record, 0), counter],
        failure: Vec::new(),
    }
}

/// Returns the condition that the last restore is `restore`.
pub(super) fn is_current(restore: Option<&Restore>) -> Compare {
    match restore {
        Some(restore) => expect(RESTORE, TargetUnion::Value(restore.encode_to_vec().into())),
        None => expect(RESTORE, TargetUnion::CreateRevision(0)),
    }
}
