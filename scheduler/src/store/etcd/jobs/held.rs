//! Hides the jobs of an unfinished restore from apps.

use bytes::Bytes;
use tonic::Status;
use trilby_proto::etcd::{KeyValue, TxnRequest, compare::TargetUnion};
use trilby_scheduler_core::{Restore, StoredJob, etcd::keys::RESTORE, restore::id_of};

use super::{
    keys::{counter_key, job_key},
    restore,
};
use crate::store::etcd::client::{
    Client,
    request::{self, creation, delete, expect, keys_read, put},
};

/// Number of attempts to create a job. An attempt fails only if a held job or its restore changes.
const MAX_ATTEMPTS: usize = 5;

/// Stores a job unless a job with that name exists and is not held. Returns true if it was stored.
pub(super) async fn create(etcd: &Client, name: &str, record: Bytes) -> Result<bool, Status> {
    let key = Bytes::from(job_key(name));
    let mut plain = creation(key.clone(), record.clone(), 0);
    plain.failure.push(request::get(RESTORE));
    let mut transaction = plain.clone();
    for _ in 0..MAX_ATTEMPTS {
        let response = etcd
            .transact_fenced(|| transaction.clone(), &mut false)
            .await?;
        if response.succeeded {
            return Ok(true);
        }
        let mut found = keys_read(response);
        let Some(job) = found.next().flatten() else {
            transaction = plain.clone();
            continue;
        };
        let Some(holder) = holder(&job, found.next().flatten()) else {
            // The record may be from an earlier attempt whose response was lost.
            return Ok(job.value == record);
        };
        transaction = TxnRequest {
            compare: vec![
                expect(key.clone(), TargetUnion::ModRevision(job.mod_revision)),
                restore::is_current(Some(&holder)),
            ],
            success: vec![
                put(key.clone(), record.clone(), 0),
                delete(counter_key(name)),
            ],
            failure: plain.failure.clone(),
        };
    }
    Err(Status::unavailable(format!(
        "job {name} is being restored; retry later"
    )))
}

/// Returns the record of a job, if it exists and is not held.
pub(super) async fn get(etcd: &Client, name: &str) -> Result<Option<Bytes>, Status> {
    let mut job = etcd.get(job_key(name)).await?;
    if job.as_ref().is_some_and(|job| id_of(&job.value).is_some()) {
        let keys = [job_key(name), RESTORE.to_owned()];
        let mut found = etcd.get_all(keys.into_iter()).await?.into_iter();
        job = found.next().flatten();
        job = job.filter(|job| holder(job, found.next().flatten()).is_none());
    }
    Ok(job.map(|job| job.value))
}

/// Returns the jobs that are not held.
pub(super) async fn omit(etcd: Client, mut jobs: Vec<StoredJob>) -> Result<Vec<StoredJob>, Status> {
    if jobs.iter().any(|job| id_of(&job.value).is_some())
        && let (Some(restore), _) = restore::read(&etcd).await?
    {
        jobs.retain(|job| !restore.holds(&job.value));
    }
    Ok(jobs)
}

/// Returns the restore under the key [`RESTORE`] if it holds `job`.
fn holder(job: &KeyValue, found: Option<KeyValue>) -> Option<Restore> {
    restore::decode(&found?).filter(|restore| restore.holds(&job.value))
}
