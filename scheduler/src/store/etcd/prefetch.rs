//! Reads the jobs that fired most recently, ahead of the other jobs.
//!
//! etcd has no index on due times, and loading a million jobs in the order of their names takes many
//! seconds. The jobs that would miss ticks in that time are those that fire often. Their counters
//! appear in etcd's recent history.

use std::{collections::HashSet, time::Duration};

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

/// Returns the jobs whose progress was stored shortly before `revision`. The stream may never end.
/// It ends early after an error, because the pages contain the same jobs.
pub(super) fn recently_fired(etcd: &Client, revision: i64) -> impl Stream<Item = Vec<StoredJob>> {
    read_history(etcd, revision).filter_map(|jobs| {
        let jobs = jobs.inspect_err(|status| tracing::debug!(%status, "failed to prefetch jobs"));
        ready(jobs.ok())
    })
}

fn read_history(etcd: &Client, until: i64) -> impl Stream<Item = Result<Vec<StoredJob>, Status>> {
    try_stream! {
        sleep(DELAY).await;
        let (mut watch, mut changes) = open(etcd, (until - REVISIONS).max(0)).await?;
        let mut seen = HashSet::new();
        loop {
            let counters = changes.iter().filter_map(|change| change.kv.as_ref());
            let is_complete = counters.clone().any(|counter| counter.mod_revision >= until);
            let names = counters.map(|counter| name(counter, COUNTERS));
            let names: Vec<_> = names
                .filter(|name| seen.len() < MAX_JOBS && seen.insert((*name).to_owned()))
                .collect();
            for names in names.chunks(MAX_NAMES) {
                yield read::named(etcd, names).await?;
            }
            if is_complete || seen.len() >= MAX_JOBS {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        etcd::{request::put, with_test_store},
        store::etcd::keys::{counter_key, job_key},
    };

    #[tokio::test]
    async fn reads_only_the_jobs_that_have_fired() {
        with_test_store(async |etcd| {
            for key in [job_key("idle"), job_key("busy"), counter_key("busy")] {
                etcd.apply(vec![put(key, "value", 0)]).await.unwrap();
            }
            let revision = etcd.revision().await.unwrap();
            let jobs = recently_fired(&etcd, revision).concat().await;
            let jobs: Vec<_> = jobs
                .iter()
                .map(|job| (&*job.name, job.counter.is_some()))
                .collect();
            assert_eq!(jobs, [("busy", true)]);
        })
        .await;
    }
}
