//! Reads jobs, by name and by due time.

use async_stream::try_stream;
use futures::StreamExt;
use tokio_postgres::{Row, types::Type};
use trilby_scheduler_core::{
    Event, StoredCounter, StoredJob,
    horizon::{IndexedJob, Page, PageRequest, Position, QueueId, Read},
    usage::size,
};

use super::{connection::Connection, fault::Fault, pool::Pool};
use crate::store::Batches;

/// A page of a list ends with the job that reaches one of these limits.
const LIST_JOBS: usize = 2_000;
const LIST_BYTES: usize = 2 * 1024 * 1024;

/// Returns the jobs whose names start with `prefix`. Each page is read in its own transaction, so
/// that a slow client does not keep the database from removing dead rows.
pub(super) fn list(pool: Pool, prefix: &str) -> Batches {
    let mut first = prefix.as_bytes().to_vec();
    let end = end_of(prefix);
    let pages = try_stream! {
        loop {
            let rows = pool.query("SELECT * FROM trilby.list($1, $2, $3, $4)", &[
                (&first, Type::BYTEA),
                (&end, Type::BYTEA),
                (&bigint(LIST_JOBS), Type::INT8),
                (&bigint(LIST_BYTES), Type::INT8),
            ]).await?;
            let jobs = rows.into_iter().map(|row| job(&row)).collect::<Result<Vec<_>, _>>()?;
            let bytes: usize = jobs.iter().map(|job| size(&job.name, &job.value)).sum();
            let last = jobs.last().filter(|_| jobs.len() >= LIST_JOBS || bytes >= LIST_BYTES);
            let next = last.map(|job| [job.name.as_bytes(), &[0]].concat());
            yield jobs;
            match next {
                Some(next) => first = next,
                None => break,
            }
        }
    };
    pages.boxed()
}

/// Executes a read of the horizon, and returns the event that answers it.
pub(super) async fn read(connection: &Connection, read: Read) -> Result<Event, Fault> {
    Ok(match read {
        Read::Queues(consumers) => Event::Queues(queues(connection, &consumers).await?),
        Read::Page(request) => Event::Page(page(connection, request).await?),
    })
}

async fn queues(
    connection: &Connection,
    consumers: &[String],
) -> Result<Vec<(QueueId, Position)>, Fault> {
    let prefixes = consumers
        .iter()
        .map(|name| QueueId::prefix(name).into_bytes());
    let prefixes: Vec<_> = prefixes.collect();
    let statement = "SELECT * FROM trilby.queues($1)";
    let rows = connection
        .query(statement, &[(&prefixes, Type::BYTEA_ARRAY)])
        .await?;
    rows.iter()
        .map(|row| Ok((queue(row)?, position(row)?)))
        .collect()
}

async fn page(connection: &Connection, request: PageRequest) -> Result<Page, Fault> {
    let rows = connection
        .query(
            "SELECT * FROM trilby.page($1, $2, $3, $4, $5, $6)",
            &[
                (&request.queue.as_str().as_bytes(), Type::BYTEA),
                (&request.from.due, Type::INT8),
                (&request.from.revision, Type::INT8),
                (&request.until, Type::INT8),
                (&bigint(request.max.jobs), Type::INT8),
                (&bigint(request.max.bytes), Type::INT8),
            ],
        )
        .await?;
    let mut page = Page {
        queue: request.queue,
        from: request.from,
        jobs: Vec::new(),
        next: None,
    };
    for row in rows {
        if row.try_get::<_, Option<&[u8]>>("record")?.is_none() {
            page.next = Some(position(&row)?);
        } else {
            page.jobs.push(IndexedJob {
                job: job(&row)?,
                queue: page.queue.clone(),
                due: row.try_get("due")?,
            });
        }
    }
    Ok(page)
}

fn job(row: &Row) -> Result<StoredJob, Fault> {
    let counter: Option<Vec<u8>> = row.try_get("counter")?;
    let revision = row.try_get("counter_revision")?;
    Ok(StoredJob {
        name: text(row.try_get("name")?),
        revision: row.try_get("revision")?,
        value: row.try_get("record")?,
        counter: counter.map(|value| StoredCounter { revision, value }),
    })
}

fn position(row: &Row) -> Result<Position, Fault> {
    Ok(Position {
        due: row.try_get("due")?,
        revision: row.try_get("revision")?,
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
