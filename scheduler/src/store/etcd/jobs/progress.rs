//! The etcd transaction that stores the progress of jobs.
//!
//! Each write is a nested transaction with its own conditions, so it succeeds or fails
//! independently.

use prost::Message;
use tonic::{Code, Status};
use trilby_proto::etcd::{RequestOp, ResponseOp, TxnRequest, compare::TargetUnion};
use trilby_scheduler_core::{Write, WriteResult, engine::Change};

use super::keys::{counter_key, job_key, stored_counter};
use crate::store::etcd::client::{
    Client, fence,
    request::{delete, expect, first_key, get, nested, nested_response, put},
};

/// Implements [`crate::store::JobStore::advance`].
///
/// During a `NOSPACE` alarm, etcd refuses counters but accepts deletes. Finished jobs are then
/// deleted separately, because they would otherwise fire again after a restart.
pub(super) async fn store(
    etcd: &Client,
    writes: &[Write],
) -> Result<Vec<Option<WriteResult>>, Status> {
    match commit(etcd, writes).await {
        Ok(results) => Ok(results.into_iter().map(Some).collect()),
        Err(status) if status.code() == Code::ResourceExhausted => {
            tracing::error!(%status, "failed to store job progress; retrying");
            let mut finished = writes.to_vec();
            finished.retain(is_finish);
            let mut results = commit(etcd, &finished).await?.into_iter();
            let result = |write| is_finish(write).then(|| results.next()).flatten();
            Ok(writes.iter().map(result).collect())
        }
        Err(status) => Err(status),
    }
}

fn is_finish(write: &Write) -> bool {
    matches!(write.change, Change::Finish)
}

async fn commit(etcd: &Client, writes: &[Write]) -> Result<Vec<WriteResult>, Status> {
    // During an alarm, Dapr's etcd 3.5.21 applies nested puts, and etcd 3.5.33 refuses them
    // (`costTxn` in `server/etcdserver/quota.go`). The members of a cluster that is being migrated
    // would diverge. Both versions refuse a top-level put, even in a branch that never runs.
    let has_puts = !writes.iter().all(is_finish);
    let transaction = TxnRequest {
        compare: Vec::new(),
        success: writes.iter().map(operation).collect(),
        failure: has_puts.then(fence::raise).into_iter().collect(),
    };
    let response = etcd.transact(transaction).await?;
    let revision = response.header.unwrap_or_default().revision;
    let responses = response.responses.into_iter();
    Ok(responses
        .map(|response| result(response, revision))
        .collect())
}

/// Returns the operation that stores a job's progress. The operation has no effect if the job or
/// its counter has been modified in the meantime.
fn operation(write: &Write) -> RequestOp {
    let name = &write.version.name;
    let job = job_key(name);
    let counter_key = counter_key(name);
    let job_is_unmodified = expect(
        job.clone(),
        TargetUnion::ModRevision(write.version.revision),
    );
    let success = match write.change {
        Change::Count {
            counter, replaces, ..
        } => vec![nested(TxnRequest {
            compare: vec![expect(
                counter_key.clone(),
                TargetUnion::ModRevision(replaces),
            )],
            success: vec![put(counter_key.clone(), counter.encode_to_vec(), 0)],
            failure: vec![get(counter_key)],
        })],
        Change::Finish => vec![delete(counter_key), delete(job)],
    };
    nested(TxnRequest {
        compare: vec![job_is_unmodified],
        success,
        failure: Vec::new(),
    })
}

/// Interprets the response to an [`operation`].
fn result(response: ResponseOp, revision: i64) -> WriteResult {
    let Some(job) = nested_response(response).filter(|job| job.succeeded) else {
        return WriteResult::JobModified;
    };
    match job.responses.into_iter().find_map(nested_response) {
        Some(counter) if !counter.succeeded => {
            WriteResult::CounterModified(first_key(counter).map(stored_counter))
        }
        _ => WriteResult::Applied { revision },
    }
}
