//! The queries about all stored jobs, for metrics, autoscalers and the console. The dispatcher
//! cannot answer them, because it holds only the jobs that are due soon.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use jiff::Timestamp;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use tokio_postgres::{Row, types::Type};
use tonic::Status;
use trilby_model::{
    NamespacedName,
    job_list::{JobList, JobSearch},
};
use trilby_runtime::now;
use trilby_scheduler_core::{
    Priority, Usage,
    engine::{JobState, JobStatus, OVERDUE_AFTER, Summary},
    horizon::{Position, QueueId},
    name,
    streams::TargetType,
};

use super::{
    connection::{Timeouts, only},
    fault::Fault,
    pool::Pool,
    role::{Role, Roles},
    rows::{self, bigint, text},
};
use crate::{
    dispatcher::{DispatcherHandle, listing},
    metrics::Metrics,
};

/// Maximum number of due jobs that a backlog counts in each queue.
const MAX_BACKLOG: i64 = 100_000;
/// Maximum number of matching names that a search reads.
const MAX_MATCHES: i64 = 20_000;
/// Maximum number of groups in a census. Apps can create any number of actor types.
const MAX_GROUPS: i64 = 50_000;
/// Minimum interval between two censuses.
const CENSUS_INTERVAL: Duration = Duration::from_secs(2);
/// A census reads a whole index. The next one waits for this multiple of its duration.
const CENSUS_PAUSE_FACTOR: u32 = 20;
const CENSUS_TIMEOUTS: Timeouts = Timeouts::of(Duration::from_mins(2));
/// Maximum interval between two censuses.
const MAX_CENSUS_INTERVAL: Duration = Duration::from_mins(10);

/// Runs the queries. Only the leader reports jobs, so that sums over all replicas are correct.
#[derive(Clone, Debug)]
pub(super) struct Reports {
    pub(super) pool: Pool,
    pub(super) roles: Roles,
    pub(super) usage: Arc<Mutex<Usage>>,
    pub(super) metrics: Metrics,
}

/// The number of undeliverable jobs of each consumer that has any.
type Undeliverable = HashMap<String, u32>;

/// Jobs that have the same queue and the same state.
struct Group {
    queue: QueueId,
    /// The earliest due time of the jobs.
    due: Timestamp,
    attempts: u32,
    state: JobState,
}

// === impl Reports ===

impl Reports {
    /// Counts an app's due jobs, whether or not they are in memory.
    pub(super) async fn backlog(&self, app: &NamespacedName) -> Result<u64, Status> {
        let rows = self
            .pool
            .query(
                "SELECT trilby.backlog($1, $2, $3, $4)",
                &[
                    (&prefixes(&app.namespace), Type::BYTEA_ARRAY),
                    (&QueueId::infix(app).as_bytes(), Type::BYTEA),
                    (&now().as_microsecond(), Type::INT8),
                    (&MAX_BACKLOG, Type::INT8),
                ],
            )
            .await?;
        Ok(count(&only(rows)?, "backlog")?)
    }

    /// Returns the matching jobs that are due first.
    pub(super) async fn search(
        &self,
        search: &JobSearch,
        dispatcher: &DispatcherHandle,
    ) -> Result<JobList, Status> {
        if self.roles.current() == Role::Standby {
            return Ok(JobList::default());
        }
        let rows = self
            .pool
            .query(
                "SELECT * FROM trilby.search($1, $2, $3, $4)",
                &[
                    (&prefixes(&search.namespace), Type::BYTEA_ARRAY),
                    (&search.text.as_bytes(), Type::BYTEA),
                    (&bigint(listing::MAX_JOBS), Type::INT8),
                    (&MAX_MATCHES, Type::INT8),
                ],
            )
            .await?;
        Ok(list(&rows, &dispatcher.consumers().await)?)
    }

    /// Adds new work to its namespace's usage until the next census, so that a burst cannot exceed a
    /// quota. The steps of workflows are left out, because most are gone by then.
    pub(super) fn count_new_job(&self, name: &str, bytes: usize, priority: Priority) {
        if priority == Priority::NewWork {
            self.usage.lock().add_total(name, 0, bytes as u64);
        }
    }

    /// Keeps the metrics and the usage of all jobs up to date while this replica is the leader.
    pub(super) async fn take_censuses(&self, dispatcher: DispatcherHandle) -> ! {
        let mut undeliverable = Undeliverable::new();
        loop {
            self.roles.wait_for(|role| role == Role::Leader).await;
            tokio::select! {
                never = self.repeat_census(&dispatcher, &mut undeliverable) => match never {},
                _ = self.roles.wait_for(|role| role != Role::Leader) => {}
            }
            *self.usage.lock() = Usage::default();
            self.metrics.stored.set(BTreeMap::new());
        }
    }

    async fn repeat_census(
        &self,
        dispatcher: &DispatcherHandle,
        undeliverable: &mut Undeliverable,
    ) -> ! {
        loop {
            let started = Instant::now();
            // The pool logs a failure, and the previous counts remain.
            let _ = self.take_census(dispatcher, undeliverable).await;
            let pause = started.elapsed() * CENSUS_PAUSE_FACTOR;
            sleep(pause.clamp(CENSUS_INTERVAL, MAX_CENSUS_INTERVAL)).await;
        }
    }

    async fn take_census(
        &self,
        dispatcher: &DispatcherHandle,
        undeliverable: &mut Undeliverable,
    ) -> Result<(), Status> {
        let now = now();
        let rows = self
            .pool
            .query_within(
                CENSUS_TIMEOUTS,
                "SELECT * FROM trilby.census($1, $2, $3)",
                &[
                    (&now.as_microsecond(), Type::INT8),
                    (&(now - OVERDUE_AFTER).as_microsecond(), Type::INT8),
                    (&MAX_GROUPS, Type::INT8),
                ],
            )
            .await?;
        let served = dispatcher.consumers().await;
        let groups = rows.iter().map(|row| Group::parse(row, &served, now));
        let groups = groups.collect::<Result<Vec<_>, _>>()?;

        let mut usage = Usage::default();
        let mut summaries = BTreeMap::new();
        for (row, group) in rows.iter().zip(&groups) {
            let consumer = group.queue.consumer();
            let jobs: u32 = count(row, "jobs")?;
            usage.add_total(consumer, jobs as usize, count(row, "bytes")?);
            let summary: &mut Summary = summaries.entry(consumer).or_default();
            summary.add(group.state, jobs, group.due);
        }
        *self.usage.lock() = usage;
        *undeliverable = self.count_undeliverable(&summaries, undeliverable);
        self.metrics.stored.set(summaries);
        Ok(())
    }

    /// Adds the jobs that have become undeliverable since the previous census to Dapr's counter.
    fn count_undeliverable(
        &self,
        summaries: &BTreeMap<&str, Summary>,
        previous: &Undeliverable,
    ) -> Undeliverable {
        let mut current = Undeliverable::new();
        for (&consumer, summary) in summaries {
            if let Some(&jobs) = summary.jobs.get(&JobState::Undeliverable) {
                let added = jobs.saturating_sub(previous.get(consumer).copied().unwrap_or(0));
                self.metrics.undeliverable(TargetType::of(consumer), added);
                current.insert(consumer.to_owned(), jobs);
            }
        }
        current
    }
}

// === impl Group ===

impl Group {
    fn parse(row: &Row, served: &HashSet<String>, now: Timestamp) -> Result<Self, Fault> {
        let queue = rows::queue(row)?;
        let due = Position::time(row.try_get("due")?);
        let attempts = count(row, "attempts")?;
        let consumer = queue.consumer();
        Ok(Self {
            state: JobState::of_stored(consumer, served.contains(consumer), due, attempts, now),
            queue,
            due,
            attempts,
        })
    }
}

fn list(rows: &[Row], served: &HashSet<String>) -> Result<JobList, Fault> {
    let mut list = JobList::default();
    for row in rows {
        let job = Group::parse(row, served, now())?;
        let name = text(row.try_get("name")?);
        let consumer = job.queue.consumer();
        list.jobs.push(listing::listed(&JobStatus {
            due: job.due,
            consumer,
            name: name.strip_prefix(consumer).unwrap_or(&name),
            state: job.state,
            attempts: job.attempts,
        }));
        list.omitted = count::<usize>(row, "matches")?.saturating_sub(rows.len());
    }
    Ok(list)
}

fn prefixes(namespace: &str) -> Vec<Vec<u8>> {
    name::of_namespace(namespace).map(String::into_bytes).into()
}

/// Reads a column that is never negative.
fn count<T: TryFrom<i64> + Default>(row: &Row, column: &str) -> Result<T, Fault> {
    let number: i64 = row.try_get(column)?;
    Ok(number.try_into().unwrap_or_default())
}
