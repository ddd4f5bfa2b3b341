//! The changes that the SQL function `trilby.write` executes, and their results.

use std::time::Duration;

use bytes::Bytes;
use jiff::Timestamp;
use prost::Message;
use tokio_postgres::{Row, types::Type};
use trilby_proto::backup::v1::Job as ExportedJob;
use trilby_runtime::now;
use trilby_scheduler_core::{
    Event, LeaderEvent, Restore, StoredCounter, StoredJob, Write, WriteResult,
    engine::Change,
    horizon::{IndexEntry, IndexedJob, QueueId},
};

use super::{
    connection::{Connection, Parameters, Timeouts},
    fault::{Cause, Fault},
    lease::Fence,
};

/// All other writes wait for a transaction, so it gives up early. Two attempts fit into a term.
const TIMEOUTS: Timeouts = Timeouts {
    statement: Duration::from_secs(2),
    lock: Duration::from_millis(20),
};

/// One change to one job. The constructors describe which fields each kind uses.
#[derive(Debug, Default)]
pub(super) struct Operation {
    kind: &'static str,
    name: String,
    /// The version of the job that must be stored.
    revision: Option<i64>,
    /// The version of its counter that must be stored.
    counter_revision: Option<i64>,
    /// The encoded restore that must be unfinished.
    restore_state: Option<Vec<u8>>,
    queue: Option<QueueId>,
    due: i64,
    attempts: u32,
    record: Option<Bytes>,
    counter: Option<Vec<u8>>,
}

/// The result of an [`Operation`].
#[derive(Clone, Debug)]
pub(super) enum Reply {
    Stored {
        revision: i64,
    },
    Deleted,
    Counted {
        counter_revision: i64,
    },
    Imported,
    /// Another job has the name.
    Exists,
    JobModified,
    /// Contains the stored counter, if there is one.
    CounterModified(Option<StoredCounter>),
    RestoreEnded,
    NotLeader,
    /// The operation had no effect, and the other operations of its transaction are unaffected.
    Failed(Fault),
}

/// Executes operations in one transaction, and returns the replies to the first of them. The others
/// were left out, because the transaction took too long.
///
/// If the server rejects the transaction, the operations are executed again, each with its own error
/// handling. This function therefore never fails with a fault that [`Fault::is_rejection`].
pub(super) async fn execute(
    connection: &Connection,
    fence: Fence,
    operations: &[&Operation],
) -> Result<Vec<Reply>, Fault> {
    let mut result = write(connection, fence, operations, false).await;
    if result.as_ref().is_err_and(Fault::is_rejection) {
        result = write(connection, fence, operations, true).await;
    }
    match result {
        Err(fault) if fault.is_rejection() => Ok(vec![Reply::Failed(fault); operations.len()]),
        result => result,
    }
}

async fn write(
    connection: &Connection,
    fence: Fence,
    operations: &[&Operation],
    isolates_errors: bool,
) -> Result<Vec<Reply>, Fault> {
    fn column<'o, T>(all: &[&'o Operation], field: impl Fn(&'o Operation) -> T) -> Vec<T> {
        all.iter().copied().map(field).collect()
    }
    let kinds = column(operations, |one| one.kind);
    let names = column(operations, |one| one.name.as_bytes());
    let revisions = column(operations, |one| one.revision);
    let counter_revisions = column(operations, |one| one.counter_revision);
    let restore_states = column(operations, |one| one.restore_state.as_deref());
    let queues = column(operations, |one| {
        Some(one.queue.as_ref()?.as_str().as_bytes())
    });
    let dues = column(operations, |one| one.due);
    let attempts = column(operations, |one| i64::from(one.attempts));
    let records = column(operations, |one| one.record.as_deref());
    let counters = column(operations, |one| one.counter.as_deref());
    let statement =
        "SELECT * FROM trilby.write($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13)";
    let parameters: Parameters = &[
        (&fence.renewals, Type::INT8),
        (&fence.token, Type::INT8),
        (&isolates_errors, Type::BOOL),
        (&kinds, Type::TEXT_ARRAY),
        (&names, Type::BYTEA_ARRAY),
        (&revisions, Type::INT8_ARRAY),
        (&counter_revisions, Type::INT8_ARRAY),
        (&restore_states, Type::BYTEA_ARRAY),
        (&queues, Type::BYTEA_ARRAY),
        (&dues, Type::INT8_ARRAY),
        (&attempts, Type::INT8_ARRAY),
        (&records, Type::BYTEA_ARRAY),
        (&counters, Type::BYTEA_ARRAY),
    ];
    let rows = connection
        .query_within(TIMEOUTS, statement, parameters)
        .await?;
    rows.iter().map(Reply::parse).collect()
}

// === impl Operation ===

impl Operation {
    /// Stores a job unless its name exists. Only the leader can do this.
    pub(super) fn create(name: &str, record: Bytes) -> Self {
        Self::new_job("create", name, record)
    }

    /// Stores a job without progress. Only the leader can do this.
    pub(super) fn replace(name: &str, record: Bytes) -> Self {
        Self::new_job("replace", name, record)
    }

    /// Deletes one version of a job, or any version. Only the leader can do this.
    pub(super) fn delete(name: &str, revision: Option<i64>) -> Self {
        Self {
            revision,
            ..Self::on("delete", name)
        }
    }

    /// Stores progress or finishes a job. This needs no fence, because it is conditional.
    pub(super) fn advance(write: &Write) -> Self {
        let finish = Self {
            revision: Some(write.version.revision),
            ..Self::on("finish", &write.version.name)
        };
        match write.change {
            Change::Finish => finish,
            Change::Count {
                counter,
                replaces,
                due,
            } => Self {
                kind: "count",
                due: due.as_microsecond(),
                attempts: counter.attempts,
                counter_revision: Some(replaces),
                counter: Some(counter.encode_to_vec()),
                ..finish
            },
        }
    }

    /// Stores a job with its progress, if `restore` is unfinished and the name is free. This needs
    /// no fence, because the leader does not read the job until the restore has finished.
    pub(super) fn import(restore: &Restore, mut job: ExportedJob) -> Self {
        restore.mark(&mut job.record);
        // A restored job has been waiting since its due time, so it keeps that place in its queue.
        let entry = IndexEntry::new(&job.name, &job.record, &job.progress, Timestamp::UNIX_EPOCH);
        Self {
            restore_state: Some(restore.encode_to_vec()),
            counter: (!job.progress.is_empty()).then_some(job.progress),
            ..Self::storing("import", &job.name, job.record.into(), entry)
        }
    }

    /// Returns the size of the job that the operation stores, or 0 if it stores none.
    pub(super) fn bytes(&self) -> usize {
        self.record.as_ref().map_or(0, Bytes::len)
    }

    /// Returns the event that tells the dispatcher about the result of this operation. The writer
    /// reports the results of [`Self::advance`] itself.
    pub(super) fn event(&self, reply: &Reply) -> Option<Event> {
        match *reply {
            Reply::Stored { revision } => Some(Event::Leader(LeaderEvent::Indexed(IndexedJob {
                job: StoredJob {
                    name: self.name.clone(),
                    revision,
                    value: self.record.as_ref()?.to_vec(),
                    counter: None,
                },
                queue: self.queue.clone()?,
                due: self.due,
            }))),
            Reply::Deleted if self.kind == "delete" => Some(Event::Deleted {
                name: self.name.clone(),
            }),
            _ => None,
        }
    }

    fn on(kind: &'static str, name: &str) -> Self {
        Self {
            kind,
            name: name.to_owned(),
            ..Self::default()
        }
    }

    fn new_job(kind: &'static str, name: &str, record: Bytes) -> Self {
        let entry = IndexEntry::new(name, &record, &[], now());
        Self::storing(kind, name, record, entry)
    }

    fn storing(kind: &'static str, name: &str, record: Bytes, entry: IndexEntry) -> Self {
        Self {
            queue: Some(entry.queue),
            due: entry.due,
            attempts: entry.attempts,
            record: Some(record),
            ..Self::on(kind, name)
        }
    }
}

// === impl Reply ===

impl Reply {
    /// Returns true if the operation has changed the database, or may have.
    pub(super) fn is_change(&self) -> bool {
        matches!(
            self,
            Self::Stored { .. } | Self::Deleted | Self::Counted { .. } | Self::Imported
        )
    }

    /// Returns the result of an [`Operation::advance`], or `None` if it must be repeated.
    pub(super) fn into_write_result(self) -> Option<WriteResult> {
        Some(match self {
            Self::Failed(_) => return None,
            Self::Deleted => WriteResult::Applied { revision: 0 },
            Self::Counted { counter_revision } => WriteResult::Applied {
                revision: counter_revision,
            },
            Self::CounterModified(stored) => WriteResult::CounterModified(stored),
            _ => WriteResult::JobModified,
        })
    }

    fn parse(row: &Row) -> Result<Self, Fault> {
        Ok(match row.try_get("outcome")? {
            "stored" => Self::Stored {
                revision: row.try_get("revision")?,
            },
            "deleted" => Self::Deleted,
            "counted" => Self::Counted {
                counter_revision: row.try_get("counter_revision")?,
            },
            "imported" => Self::Imported,
            "exists" => Self::Exists,
            "job-modified" => Self::JobModified,
            "counter-modified" => {
                let revision = row.try_get("counter_revision")?;
                let value: Option<Vec<u8>> = row.try_get("counter")?;
                Self::CounterModified(value.map(|value| StoredCounter { revision, value }))
            }
            "restore-ended" => Self::RestoreEnded,
            "not-leader" => Self::NotLeader,
            "failed" => Self::Failed(Fault::of_server(
                row.try_get("error_code")?,
                row.try_get("error_message")?,
            )),
            other => {
                let detail = format!("it returned {other}");
                return Err(Fault::new(Cause::NewerSchema, detail));
            }
        })
    }
}
