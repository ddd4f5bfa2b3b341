//! The etcd operations that store the progress of a job.

use prost::Message;
use trilby_proto::etcd::{RequestOp, ResponseOp, TxnRequest, compare::TargetUnion};
use trilby_scheduler_core::{
    Write, WriteResult,
    engine::Change,
    name::{COUNTERS, JOBS},
};

use crate::{
    etcd::request::{delete, expect, first_key, get, nested, nested_response, put},
    jobs::stored_counter,
};

/// Returns the operation that stores a job's progress. The operation has no effect if the job or
/// its counter has been modified in the meantime.
pub(super) fn operation(write: &Write) -> RequestOp {
    let name = &write.version.name;
    let job = format!("{JOBS}{name}");
    let counter_key = format!("{COUNTERS}{name}");
    let job_is_unmodified = expect(
        job.clone(),
        TargetUnion::ModRevision(write.version.revision),
    );
    let success = match write.change {
        Change::Count { counter, replaces } => vec![nested(TxnRequest {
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
pub(super) fn result(response: ResponseOp, revision: i64) -> WriteResult {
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

#[cfg(test)]
mod tests {
    use trilby_scheduler_core::{Version, record::Counter};

    use super::*;
    use crate::etcd::{Client, with_test_store};

    async fn execute(etcd: &Client, revision: i64, change: Change) -> WriteResult {
        let name = "a".into();
        let version = Version { revision, name };
        let transaction = TxnRequest {
            success: vec![operation(&Write { version, change })],
            ..TxnRequest::default()
        };
        let mut response = etcd.transact(transaction).await.unwrap();
        result(
            response.responses.remove(0),
            response.header.unwrap().revision,
        )
    }

    #[tokio::test]
    async fn late_writes_change_nothing() {
        with_test_store(async |etcd| {
            etcd.apply(vec![put("dapr/jobs/a", "job", 0)])
                .await
                .unwrap();
            let job = etcd.revision().await.unwrap();
            let count = |count| Change::Count {
                counter: Counter {
                    count,
                    ..Counter::default()
                },
                replaces: 0,
            };
            let applied = WriteResult::Applied { revision: job + 1 };
            assert_eq!(execute(&etcd, job, count(9)).await, applied);
            let counter = async || etcd.get("dapr/counters/a".into()).await.unwrap();
            let stored = counter().await;

            let conflict = WriteResult::CounterModified(stored.clone().map(stored_counter));
            assert_eq!(execute(&etcd, job, count(1)).await, conflict);
            let older_version = execute(&etcd, job - 1, Change::Finish).await;
            assert_eq!(older_version, WriteResult::JobModified);
            assert_eq!(counter().await, stored);
        })
        .await;
    }
}
