//! Reads jobs, by name.

use async_stream::try_stream;
use futures::StreamExt;
use tokio_postgres::{Row, types::Type};
use tonic::Status;
use trilby_scheduler_core::{StoredCounter, StoredJob, Version, horizon::QueueId, usage::size};

use super::{connection::Parameters, fault::Fault, pool::Pool};
use crate::store::interface::{Batches, Mark};

/// Maximum number of jobs that [`names`] returns.
pub(super) const MAX_NAMES: usize = 500;
/// A page of a list ends with the job that reaches one of these limits.
const LIST_JOBS: usize = 2_000;
const LIST_BYTES: usize = 2 * 1024 * 1024;

/// Whether a list contains the jobs of an unfinished restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Held {
    Include,
    Omit,
}

/// Returns the jobs whose names start with `prefix`. Each page is read in its own transaction, so
/// that a slow client does not keep the database from removing dead rows.
pub(super) fn list(pool: Pool, prefix: &str, held: Held) -> Batches {
    // The held jobs count toward a page, so that no statement has to skip millions of them.
    let statement =
        "SELECT *, trilby.is_of_restore(queue, (SELECT id FROM trilby.restore)) AS is_held
        FROM trilby.list($1, $2, $3, $4)";
    let mut first = prefix.as_bytes().to_vec();
    let end = end_of(prefix);
    let pages = try_stream! {
        loop {
            let rows = pool.query(statement, &[
                (&first, Type::BYTEA),
                (&end, Type::BYTEA),
                (&bigint(LIST_JOBS), Type::INT8),
                (&bigint(LIST_BYTES), Type::INT8),
            ]).await?;
            let jobs = rows.iter().map(job).collect::<Result<Vec<_>, _>>()?;
            let bytes: usize = jobs.iter().map(|job| size(&job.name, &job.value)).sum();
            let is_full = jobs.len() >= LIST_JOBS || bytes >= LIST_BYTES;
            let last = if is_full { jobs.last() } else { None };
            let next = last.map(|job| successor(&job.name));
            yield match held {
                Held::Include => jobs,
                Held::Omit => without_held(jobs, &rows)?,
            };
            match next {
                Some(next) => first = next,
                None => break,
            }
        }
    };
    pages.boxed()
}

/// Returns the name and revision of the first jobs with names from `first` up to `end`, and a
/// revision that no job has exceeded yet. The revision is `None` if there are no such jobs.
pub(super) async fn names(
    pool: &Pool,
    first: &[u8],
    end: &[u8],
) -> Result<(Vec<Version>, Option<Mark>), Status> {
    let statement = "SELECT *, (SELECT last_value FROM trilby.revisions) AS mark
        FROM trilby.names($1, $2, $3)";
    let parameters: Parameters = &[
        (&first, Type::BYTEA),
        (&end, Type::BYTEA),
        (&bigint(MAX_NAMES), Type::INT8),
    ];
    let rows = pool.query(statement, parameters).await?;
    let versions = rows.iter().map(version).collect::<Result<_, _>>()?;
    let mark = rows.first().map(|row| row.try_get("mark").map(Mark));
    Ok((versions, mark.transpose().map_err(Fault::from)?))
}

/// Returns the first name after `name`.
pub(super) fn successor(name: &str) -> Vec<u8> {
    [name.as_bytes(), &[0]].concat()
}

fn without_held(jobs: Vec<StoredJob>, rows: &[Row]) -> Result<Vec<StoredJob>, Fault> {
    let mut visible = Vec::new();
    for (job, row) in jobs.into_iter().zip(rows) {
        if !row.try_get::<_, bool>("is_held")? {
            visible.push(job);
        }
    }
    Ok(visible)
}

fn version(row: &Row) -> Result<Version, Fault> {
    Ok(Version {
        name: text(row.try_get("name")?).into(),
        revision: row.try_get("revision")?,
    })
}

pub(super) fn job(row: &Row) -> Result<StoredJob, Fault> {
    let counter: Option<Vec<u8>> = row.try_get("counter")?;
    let revision = row.try_get("counter_revision")?;
    Ok(StoredJob {
        name: text(row.try_get("name")?),
        revision: row.try_get("revision")?,
        value: row.try_get("record")?,
        counter: counter.map(|value| StoredCounter { revision, value }),
    })
}

pub(super) fn queue(row: &Row) -> Result<QueueId, Fault> {
    Ok(QueueId::from(&*text(row.try_get("queue")?)))
}

/// Decodes a name. The store writes only UTF-8.
pub(super) fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Returns a name that sorts after all names with this prefix. UTF-8 never contains the byte 0xff.
pub(super) fn end_of(prefix: &str) -> Vec<u8> {
    [prefix.as_bytes(), &[0xff]].concat()
}

pub(super) fn bigint(number: usize) -> i64 {
    number.try_into().unwrap_or(i64::MAX)
}
