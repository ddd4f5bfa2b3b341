//! The etcd transaction that stores the progress of jobs.
//!
//! Each write is a nested transaction with its own conditions, so it succeeds or fails
//! independently.

use prost::Message;
use tonic::Status;
use trilby_proto::etcd::{RequestOp, ResponseOp, TxnRequest, compare::TargetUnion};
use trilby_scheduler_core::{Write, WriteResult, engine::Change};

use super::keys::{counter_key, job_key, stored_counter};
use crate::store::etcd::client::{
    Client,
    request::{delete, expect, first_key, get, nested, nested_response, put},
};

/// Implements [`crate::store::JobStore::advance`].
pub(super) async fn store(etcd: &Client, writes: &[Write]) -> Result<Vec<WriteResult>, Status> {
    let transaction = TxnRequest {
        success: writes.iter().map(operation).collect(),
        ..TxnRequest::default()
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
