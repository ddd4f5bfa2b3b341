//! Reads the jobs that are likely to be due soon, ahead of the other jobs.
//!
//! etcd has no index on due times, and loading a million jobs in the order of their names takes many
//! seconds. However, etcd's recent history names the jobs that would suffer most from that delay:
//! those that fire often, and those that were just created, such as the steps of workflows.

use std::{
    collections::HashMap,
    hash::{BuildHasher, RandomState},
    time::Duration,
};

use async_stream::try_stream;
use futures::{Stream, StreamExt, future::ready, stream::select};
use tokio::time::sleep;
use tonic::Status;
use trilby_proto::etcd::Event;
use trilby_scheduler_core::{
    StoredJob,
    name::{COUNTERS, JOBS},
};

use super::{
    keys::name,
    read::{self, MAX_NAMES},
};
use crate::etcd::{Client, Watch, request::end};

/// Delay before the history is read. A small store is loaded in less time.
const DELAY: Duration = Duration::from_millis(200);
/// Number of jobs after which a search ends. Reading pages is faster than reading more names.
const MAX_JOBS: usize = 20_000;

/// The jobs that have fired repeatedly. By default, etcd's compaction keeps this many revisions.
const FREQUENT: Search = Search {
    prefix: COUNTERS,
    revisions: 10_000,
    writes: 2,
};
/// The jobs that were just created. The search is shorter, because its events contain payloads.
const RECENT: Search = Search {
    prefix: JOBS,
    revisions: 2_000,
    writes: 1,
};

/// A search for the jobs whose key under `prefix` has this many `writes` in the last `revisions`.
#[derive(Clone, Copy)]
struct Search {
    prefix: &'static str,
    revisions: i64,
    writes: u32,
}

/// Returns the jobs that were active shortly before `revision`. The stream may never end. It omits
/// jobs after an error, because the pages contain the same jobs.
pub(super) fn active_jobs(etcd: &Client, revision: i64) -> impl Stream<Item = Vec<StoredJob>> {
    select(FREQUENT.run(etcd, revision), RECENT.run(etcd, revision)).filter_map(|jobs| {
        let jobs = jobs.inspect_err(|status| tracing::debug!(%status, "failed to prefetch jobs"));
        ready(jobs.ok())
    })
}

// === impl Search ===

impl Search {
    fn run(self, etcd: &Client, until: i64) -> impl Stream<Item = Result<Vec<StoredJob>, Status>> {
        // The history can name a million jobs, so only a hash of each name is kept.
        let mut writes = HashMap::<u64, u32>::new();
        let hasher = RandomState::new();
        let mut is_match = move |name: &&str| {
            let writes = writes.entry(hasher.hash_one(name)).or_default();
            *writes += 1;
            *writes == self.writes
        };
        try_stream! {
            sleep(DELAY).await;
            let (mut watch, mut changes) = self.open(etcd, (until - self.revisions).max(0)).await?;
            let mut remaining = MAX_JOBS;
            loop {
                let keys = changes.iter().filter_map(|change| change.kv.as_ref());
                let is_complete = keys.clone().any(|key| key.mod_revision >= until);
                let names = keys.map(|key| name(key, self.prefix));
                let names: Vec<_> = names.filter(&mut is_match).take(remaining).collect();
                remaining -= names.len();
                for names in names.chunks(MAX_NAMES) {
                    yield read::named(etcd, names).await?;
                }
                if is_complete || remaining == 0 {
                    break;
                }
                changes = watch.next().await?;
            }
        }
    }

    /// Watches the keys from revision `after`, or from the start of the history if that revision is
    /// compacted. Also returns the first changes.
    async fn open(self, etcd: &Client, after: i64) -> Result<(Watch, Vec<Event>), Status> {
        let open = |after| Watch::open(etcd, self.prefix, end(self.prefix), after);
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
}

#[cfg(test)]
mod tests {
    use futures::TryStreamExt;

    use super::*;
    use crate::{
        etcd::{request::put, with_test_store},
        store::etcd::keys::{counter_key, job_key},
    };

    /// Writes each key in its own revision. Then returns the names that `search` finds.
    async fn find(etcd: &Client, keys: impl IntoIterator<Item = String>, search: Search) -> String {
        for key in keys {
            etcd.apply(vec![put(key, "value", 0)]).await.unwrap();
        }
        let revision = etcd.revision().await.unwrap();
        let jobs = search.run(etcd, revision).try_concat().await.unwrap();
        let names: Vec<_> = jobs.into_iter().map(|job| job.name).collect();
        names.join(" ")
    }

    #[tokio::test]
    async fn finds_the_jobs_that_were_just_created_or_have_fired_repeatedly() {
        with_test_store(async |etcd| {
            let jobs = ["idle", "rare", "busy", "new"].map(job_key);
            let latest = Search {
                revisions: 1,
                ..RECENT
            };
            assert_eq!(find(&etcd, jobs, latest).await, "new");
            let counters = ["busy", "rare", "busy", "busy"].map(counter_key);
            assert_eq!(find(&etcd, counters, FREQUENT).await, "busy");
        })
        .await;
    }
}
