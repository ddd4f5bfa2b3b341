//! The changes that the SQL function `trilby.write` executes, and their results.

use bytes::Bytes;
use jiff::Timestamp;
use prost::Message;
use tokio_postgres::{Row, types::Type};
use trilby_proto::backup::v1::Job as ExportedJob;
use trilby_runtime::now;
use trilby_scheduler_core::{
    Event, Restore, StoredCounter, StoredJob, Write, WriteResult,
    engine::Change,
    horizon::{IndexEntry, IndexedJob, QueueId},
};

use super::{
    connection::Connection,
    fault::{Cause, Fault},
    leadership::Fence,
    rows::text,
};

/// One change. The constructors describe which fields each kind uses.
#[derive(Debug, Default)]
pub(super) struct Operation {
    kind: &'static str,
    name: String,
    queue: Option<QueueId>,
    due: i64,
    attempts: u32,
    revision: Option<i64>,
    counter_revision: i64,
    record: Option<Bytes>,
    counter: Option<Vec<u8>>,
    argument: Option<Vec<u8>>,
}

/// The result of an [`Operation`].
#[derive(Debug)]
pub(super) struct Reply {
    pub(super) outcome: Outcome,
    /// The revision of the stored job or counter, or the mark of a range.
    pub(super) revision: i64,
    /// The counter that conflicts, or the name at which a range continues.
    pub(super) data: Option<Vec<u8>>,
    pub(super) deleted: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Applied,
    Exists,
    JobModified,
    CounterModified,
    RestoreEnded,
    NotLeader,
}

/// Executes operations in one transaction, and returns one reply for each.
pub(super) async fn execute(
    connection: &Connection,
    fence: Fence,
    operations: &[&Operation],
) -> Result<Vec<Reply>, Fault> {
    fn column<'o, T>(all: &[&'o Operation], field: impl Fn(&'o Operation) -> T) -> Vec<T> {
        all.iter().copied().map(field).collect()
    }
    let kinds = column(operations, |one| one.kind);
    let names = column(operations, |one| one.name.as_bytes());
    let queues = column(operations, |one| {
        Some(one.queue.as_ref()?.as_str().as_bytes())
    });
    let dues = column(operations, |one| one.due);
    let attempts = column(operations, |one| i64::from(one.attempts));
    let revisions = column(operations, |one| one.revision);
    let counter_revisions = column(operations, |one| one.counter_revision);
    let records = column(operations, |one| one.record.as_deref());
    let counters = column(operations, |one| one.counter.as_deref());
    let arguments = column(operations, |one| one.argument.as_deref());
    let statement = "SELECT * FROM trilby.write($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12)";
    let rows = connection
        .query(
            statement,
            &[
                (&fence.epoch, Type::INT8),
                (&fence.token, Type::INT8),
                (&kinds, Type::TEXT_ARRAY),
                (&names, Type::BYTEA_ARRAY),
                (&queues, Type::BYTEA_ARRAY),
                (&dues, Type::INT8_ARRAY),
                (&attempts, Type::INT8_ARRAY),
                (&revisions, Type::INT8_ARRAY),
                (&counter_revisions, Type::INT8_ARRAY),
                (&records, Type::BYTEA_ARRAY),
                (&counters, Type::BYTEA_ARRAY),
                (&arguments, Type::BYTEA_ARRAY),
            ],
        )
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

    /// Deletes a job. Only the leader can do this.
    pub(super) fn delete(name: &str) -> Self {
        Self::on("delete", name)
    }

    /// Deletes the first jobs with names from `first` up to `end`, except those whose revision is
    /// above `mark`. The default mark is the current revision. Only the leader can do this.
    pub(super) fn delete_range(first: &str, end: Vec<u8>, mark: Option<i64>) -> Self {
        Self {
            revision: mark,
            argument: Some(end),
            ..Self::on("delete-range", first)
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
                counter_revision: replaces,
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
        let import = Self::storing("import", &job.name, job.record.into(), entry);
        let counter = Some(job.progress).filter(|progress| !progress.is_empty());
        Self {
            revision: Some(restore.id.cast_signed()),
            argument: Some(restore.encode_to_vec()),
            counter_revision: counter.is_some().into(),
            counter,
            ..import
        }
    }

    /// Returns the size of the job that the operation stores, or 0 if it stores none.
    pub(super) fn bytes(&self) -> usize {
        self.record.as_ref().map_or(0, Bytes::len)
    }

    pub(super) fn is_range(&self) -> bool {
        self.kind == "delete-range"
    }

    /// Returns the events that tell the dispatcher about the result of this operation.
    pub(super) fn events(&self, reply: &Reply) -> Vec<Event> {
        let is_put = matches!(self.kind, "create" | "replace") && reply.outcome == Outcome::Applied;
        if let (true, Some(queue), Some(record)) = (is_put, &self.queue, &self.record) {
            return vec![Event::Indexed(IndexedJob {
                job: StoredJob {
                    name: self.name.clone(),
                    revision: reply.revision,
                    value: record.to_vec(),
                    counter: None,
                },
                queue: queue.clone(),
                due: self.due,
            })];
        }
        let deleted = reply.deleted.iter().cloned();
        deleted.map(|name| Event::Deleted { name }).collect()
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
    /// Returns the result of an [`Operation::advance`].
    pub(super) fn into_write_result(self) -> WriteResult {
        let revision = self.revision;
        match self.outcome {
            Outcome::Applied => WriteResult::Applied { revision },
            Outcome::CounterModified => {
                let stored = self.data.map(|value| StoredCounter { revision, value });
                WriteResult::CounterModified(stored)
            }
            _ => WriteResult::JobModified,
        }
    }

    fn parse(row: &Row) -> Result<Self, Fault> {
        let outcome = match row.try_get("outcome")? {
            "applied" => Outcome::Applied,
            "exists" => Outcome::Exists,
            "job-modified" => Outcome::JobModified,
            "counter-modified" => Outcome::CounterModified,
            "restore-ended" => Outcome::RestoreEnded,
            "not-leader" => Outcome::NotLeader,
            other => {
                return Err(Fault::new(
                    Cause::NewerSchema,
                    format!("it returned {other}"),
                ));
            }
        };
        let revision: Option<i64> = row.try_get("new_revision")?;
        let deleted: Option<Vec<&[u8]>> = row.try_get("deleted")?;
        Ok(Self {
            outcome,
            revision: revision.unwrap_or(0),
            data: row.try_get("data")?,
            deleted: deleted.into_iter().flatten().map(text).collect(),
        })
    }
}
