//! Reads the jobs that fire often, ahead of the other jobs.
//!
//! etcd has no index on due times, and loading a million jobs in the order of their names takes many
//! seconds. The jobs that would miss ticks in that time are those that fire often. Their counters
//! appear more than once in etcd's recent history.

use std::{
    collections::HashMap,
    hash::{BuildHasher, RandomState},
    time::Duration,
};

use async_stream::try_stream;
use futures::{Stream, StreamExt, future::ready};
use tokio::time::sleep;
use tonic::Status;
use trilby_proto::etcd::Event;
use trilby_scheduler_core::{StoredJob, name::COUNTERS};

use super::{
    keys::name,
    read::{self, MAX_NAMES},
};
use crate::etcd::{Client, Watch, request::end};

/// Delay before the history is read. A small store is loaded in less time.
const DELAY: Duration = Duration::from_millis(200);
/// Number of revisions to look back. By default, etcd's compaction keeps this many.
const REVISIONS: i64 = 10_000;
/// Number of jobs after which the prefetch ends. Reading pages is faster than reading more names.
const MAX_JOBS: usize = 20_000;

/// Counts how often each job's counter appears in the history.
#[derive(Default)]
struct Tally {
    /// Keyed by a hash of the name, because the history can name a million jobs.
    writes: HashMap<u64, u32>,
    hasher: RandomState,
    /// The number of jobs that have appeared at least twice.
    frequent: usize,
}

/// Returns the jobs whose progress was stored repeatedly shortly before `revision`. The stream may
/// never end. It ends early after an error, because the pages contain the same jobs.
pub(super) fn frequent_jobs(etcd: &Client, revision: i64) -> impl Stream<Item = Vec<StoredJob>> {
    read_history(etcd, revision).filter_map(|jobs| {
        let jobs = jobs.inspect_err(|status| tracing::debug!(%status, "failed to prefetch jobs"));
        ready(jobs.ok())
    })
}

fn read_history(etcd: &Client, until: i64) -> impl Stream<Item = Result<Vec<StoredJob>, Status>> {
    try_stream! {
        sleep(DELAY).await;
        let (mut watch, mut changes) = open(etcd, (until - REVISIONS).max(0)).await?;
        let mut tally = Tally::default();
        loop {
            let counters = changes.iter().filter_map(|change| change.kv.as_ref());
            let is_complete = counters.clone().any(|counter| counter.mod_revision >= until);
            let names = counters.map(|counter| name(counter, COUNTERS));
            let names: Vec<_> = names.filter(|name| tally.becomes_frequent(name)).collect();
            for names in names.chunks(MAX_NAMES) {
                yield read::named(etcd, names).await?;
            }
            if is_complete || tally.frequent >= MAX_JOBS {
                break;
            }
            changes = watch.next().await?;
        }
    }
}

/// Watches the counters from revision `after`, or from the start of the history if that revision is
/// compacted. Also returns the first changes.
async fn open(etcd: &Client, after: i64) -> Result<(Watch, Vec<Event>), Status> {
    let open = |after| Watch::open(etcd, COUNTERS, end(COUNTERS), after);
    let mut watch = open(after).await?;
    let changes = match (watch.next().await, watch.compacted()) {
        (Err(_), Some(compacted)) => {
            watch = open(compacted).await?;
            watch.next().await?
        }
        (changes, _) => changes?,
    };
    Ok((watch, changes))
}

// === impl Tally ===

impl Tally {
    /// Counts a write, and returns true if it is the job's second one.
    fn becomes_frequent(&mut self, name: &str) -> bool {
        let writes = self.writes.entry(self.hasher.hash_one(name)).or_default();
        *writes += 1;
        let is_second = *writes == 2 && self.frequent < MAX_JOBS;
        self.frequent += usize::from(is_second);
        is_second
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        etcd::{request::put, with_test_store},
        store::etcd::keys::{counter_key, job_key},
    };

    #[tokio::test]
    async fn reads_only_the_jobs_that_have_fired_repeatedly() {
        with_test_store(async |etcd| {
            let jobs = ["idle", "rare", "busy"].map(job_key);
            let counters = ["busy", "rare", "busy", "busy"].map(counter_key);
            for key in jobs.into_iter().chain(counters) {
                etcd.apply(vec![put(key, "value", 0)]).await.unwrap();
            }
            let revision = etcd.revision().await.unwrap();
            let jobs = frequent_jobs(&etcd, revision).concat().await;
            let jobs: Vec<_> = jobs
                .iter()
                .map(|job| (&*job.name, job.counter.is_some()))
                .collect();
            assert_eq!(jobs, [("busy", true)]);
        })
        .await;
    }
}
