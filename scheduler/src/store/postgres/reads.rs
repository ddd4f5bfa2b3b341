//! Executes the reads of the [horizon](trilby_scheduler_core::horizon) during one term.
//!
//! A read normally takes a millisecond on the session's connection. While a long transaction prevents
//! vacuum, it can have to skip millions of dead rows. Such a read is deferred to a *scan* on another
//! connection, so that only the jobs of its own queue wait for it.

use std::{collections::VecDeque, time::Duration};

use tokio::{sync::mpsc::UnboundedReceiver, task::JoinSet};
use tokio_postgres::{Row, types::Type};
use trilby_runtime::Backoff;
use trilby_scheduler_core::{
    LeaderEvent,
    horizon::{IndexedJob, Page, PageRequest, Position, QueueId, Read},
};

use super::{
    connection::{Connection, Parameter, Parameters, Timeouts},
    fault::Fault,
    pool::Pool,
    rows::{self, bigint},
};
use crate::dispatcher::DispatcherHandle;

/// The timeouts of a read on the session's connection, for which all writes wait.
const QUICK: Timeouts = Timeouts::of(Duration::from_millis(200));
/// The timeouts for reading the jobs that a scan has found.
const FETCH: Timeouts = Timeouts::of(Duration::from_secs(2));
const SCAN: Timeouts = Timeouts::of(Duration::from_mins(10));
/// Minimum and maximum backoff between the attempts of a scan.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(10)];

const QUEUES: &str = "SELECT * FROM trilby.queues($1)";
const PAGE: &str = "SELECT *, record IS NULL AS is_next FROM trilby.page($1, $2, $3, $4, $5, $6)";
const PAGE_WITHOUT_JOBS: &str = "SELECT name, due, revision, record IS NULL AS is_next
    FROM trilby.page($1, $2, $3, $4, $5, $6)";

/// The unanswered reads of a term. Dropping this value aborts the scans.
pub(super) struct Reads {
    requested: UnboundedReceiver<Read>,
    /// Consumers whose queues are read one by one, because reading them together took too long.
    separate: VecDeque<String>,
    /// Each scan returns its read and the rows that it has found.
    scans: JoinSet<(Read, Vec<Row>)>,
    pool: Pool,
    dispatcher: DispatcherHandle,
}

/// The next thing to do for a read.
pub(super) enum Step {
    Requested(Read),
    Separate(String),
    Scanned(Read, Vec<Row>),
}

impl Reads {
    /// Tells the dispatcher that this replica is the leader in `epoch`. Scans use `pool`.
    pub(super) fn start(dispatcher: DispatcherHandle, epoch: i64, pool: Pool) -> Self {
        Self {
            requested: dispatcher.elected(epoch == 1),
            separate: VecDeque::new(),
            scans: JoinSet::new(),
            pool,
            dispatcher,
        }
    }

    /// Waits for the next step. This method is cancel safe.
    pub(super) async fn next(&mut self) -> Option<Step> {
        if let Some(consumer) = self.separate.pop_front() {
            return Some(Step::Separate(consumer));
        }
        tokio::select! {
            read = self.requested.recv() => read.map(Step::Requested),
            Some(Ok((read, rows))) = self.scans.join_next() => Some(Step::Scanned(read, rows)),
        }
    }

    /// Executes a step on the session's connection, and reports its result to the dispatcher.
    pub(super) async fn take(&mut self, connection: &Connection, step: Step) -> Result<(), Fault> {
        match step {
            Step::Requested(read) => {
                let result = execute(connection, &read).await;
                self.finish(read, result).await?;
                self.dispatcher.send(LeaderEvent::ReadTaken).await;
                Ok(())
            }
            Step::Separate(consumer) => {
                let read = Read::Queues(vec![consumer]);
                let result = execute(connection, &read).await;
                self.finish(read, result).await
            }
            Step::Scanned(read, rows) => {
                let result = match &read {
                    Read::Queues(_) => queues(&rows),
                    Read::Page(request) => fetch(connection, request, &rows).await,
                };
                let result = result.inspect_err(|fault| self.pool.report(fault));
                self.finish(read, result).await
            }
        }
    }

    async fn finish(
        &mut self,
        read: Read,
        result: Result<LeaderEvent, Fault>,
    ) -> Result<(), Fault> {
        match (result, read) {
            (Ok(event), _) => self.dispatcher.send(event).await,
            (Err(fault), _) if !fault.is_rejection() => return Err(fault),
            (Err(fault), Read::Queues(consumers)) if consumers.len() > 1 => {
                tracing::debug!(%fault, "failed to read several queues together; reading each");
                self.separate.extend(consumers);
            }
            (Err(fault), read) => {
                tracing::info!(?read, %fault, "failed to read due jobs quickly; deferring the read");
                self.scans.spawn(scan(self.pool.clone(), read));
            }
        }
        Ok(())
    }
}

async fn execute(connection: &Connection, read: &Read) -> Result<LeaderEvent, Fault> {
    let query = async |statement: &str, parameters: Parameters<'_>| {
        connection.query_within(QUICK, statement, parameters).await
    };
    match read {
        Read::Queues(consumers) => {
            queues(&query(QUEUES, &[(&prefixes(consumers), Type::BYTEA_ARRAY)]).await?)
        }
        Read::Page(request) => {
            let arguments = PageArguments::of(request);
            let rows = query(PAGE, &arguments.parameters()).await?;
            let (jobs, next) = split(&rows)?;
            Ok(LeaderEvent::Page(page(request, jobs, next)?))
        }
    }
}

/// Searches the index until that succeeds. The pool reports each failure.
async fn scan(pool: Pool, read: Read) -> (Read, Vec<Row>) {
    let mut backoff = Backoff::new(RETRY_INTERVALS[0], RETRY_INTERVALS[1]);
    loop {
        let result = match &read {
            Read::Queues(consumers) => {
                let parameters: Parameters = &[(&prefixes(consumers), Type::BYTEA_ARRAY)];
                pool.query_within(SCAN, QUEUES, parameters).await
            }
            Read::Page(request) => {
                let arguments = PageArguments::of(request);
                pool.query_within(SCAN, PAGE_WITHOUT_JOBS, &arguments.parameters())
                    .await
            }
        };
        match result {
            Ok(rows) => return (read, rows),
            Err(_) => backoff.wait().await,
        }
    }
}

/// Reads the jobs that a scan has found. Their exact positions skip all dead rows.
async fn fetch(
    connection: &Connection,
    request: &PageRequest,
    found: &[Row],
) -> Result<LeaderEvent, Fault> {
    let (found, next) = split(found)?;
    let names = found.iter().map(|row| row.try_get("name"));
    let names: Vec<&[u8]> = names.collect::<Result<_, _>>()?;
    let revisions = found.iter().map(|row| row.try_get("revision"));
    let revisions: Vec<i64> = revisions.collect::<Result<_, _>>()?;
    let dues = found.iter().map(|row| row.try_get("due"));
    let dues: Vec<i64> = dues.collect::<Result<_, _>>()?;
    let parameters: Parameters = &[
        (&request.queue.as_str().as_bytes(), Type::BYTEA),
        (&dues, Type::INT8_ARRAY),
        (&revisions, Type::INT8_ARRAY),
        (&names, Type::BYTEA_ARRAY),
    ];
    let statement = "SELECT * FROM trilby.jobs_at($1, $2, $3, $4)";
    let jobs = connection
        .query_within(FETCH, statement, parameters)
        .await?;
    Ok(LeaderEvent::Page(Page {
        was_deferred: true,
        ..page(request, &jobs, next)?
    }))
}

fn prefixes(consumers: &[String]) -> Vec<Vec<u8>> {
    let prefixes = consumers.iter().map(|name| QueueId::prefix(name));
    prefixes.map(String::into_bytes).collect()
}

fn queues(rows: &[Row]) -> Result<LeaderEvent, Fault> {
    let queues = rows
        .iter()
        .map(|row| Ok((rows::queue(row)?, position(row)?)));
    Ok(LeaderEvent::Queues(queues.collect::<Result<_, Fault>>()?))
}

/// Splits the rows of `trilby.page` into the jobs of the page and the position after it.
fn split(rows: &[Row]) -> Result<(&[Row], Option<Position>), Fault> {
    Ok(match rows.split_last() {
        Some((last, jobs)) if last.try_get("is_next")? => (jobs, Some(position(last)?)),
        _ => (rows, None),
    })
}

fn page(request: &PageRequest, jobs: &[Row], next: Option<Position>) -> Result<Page, Fault> {
    let indexed = |row: &Row| {
        Ok(IndexedJob {
            job: rows::job(row)?,
            queue: request.queue.clone(),
            due: row.try_get("due")?,
        })
    };
    Ok(Page {
        queue: request.queue.clone(),
        from: request.from,
        jobs: jobs.iter().map(indexed).collect::<Result<_, Fault>>()?,
        next,
        was_deferred: false,
    })
}

fn position(row: &Row) -> Result<Position, Fault> {
    Ok(Position {
        due: row.try_get("due")?,
        revision: row.try_get("revision")?,
    })
}

/// The arguments of `trilby.page`.
struct PageArguments<'r> {
    queue: &'r [u8],
    request: &'r PageRequest,
    max_jobs: i64,
    max_bytes: i64,
}

impl<'r> PageArguments<'r> {
    fn of(request: &'r PageRequest) -> Self {
        Self {
            queue: request.queue.as_str().as_bytes(),
            request,
            max_jobs: bigint(request.max.jobs),
            max_bytes: bigint(request.max.bytes),
        }
    }

    fn parameters(&self) -> [Parameter<'_>; 6] {
        [
            (&self.queue, Type::BYTEA),
            (&self.request.from.due, Type::INT8),
            (&self.request.from.revision, Type::INT8),
            (&self.request.until, Type::INT8),
            (&self.max_jobs, Type::INT8),
            (&self.max_bytes, Type::INT8),
        ]
    }
}
