//! Reads the jobs that fire often, ahead of the other jobs.
//!
//! etcd has no index on due times, and loading a million jobs in the order of their names takes many
//! seconds. The jobs that fire often would suffer most from that delay. Their counters identify them.
//! Counters are small, and only the jobs that have fired have one.
//!
//! etcd's history would name these jobs as well, but a read of it has no limit in bytes.

use async_stream::try_stream;
use futures::{Stream, StreamExt, future::ready};
use tonic::Status;
use trilby_proto::etcd::KeyValue;
use trilby_scheduler_core::{StoredJob, etcd::keys::COUNTERS};

use super::{
    keys::name,
    read::{self, MAX_NAMES},
};
use crate::store::etcd::client::{Client, Pages};

/// Number of jobs after which the search ends. Reading pages is faster than reading more names.
const MAX_JOBS: usize = 20_000;
/// Maximum number of counters per page.
const PAGE_KEYS: usize = 1000;
/// Maximum age of the counter of a frequent job, in revisions.
const MAX_AGE: i64 = 10_000;

/// Returns the jobs that have fired repeatedly, and last did so shortly before `revision` or later.
/// The stream ends after an error, because the pages contain the same jobs.
pub(super) fn frequent_jobs(etcd: &Client, revision: i64) -> impl Stream<Item = Vec<StoredJob>> {
    search(etcd, revision - MAX_AGE).filter_map(|jobs| {
        let jobs = jobs.inspect_err(|status| tracing::debug!(%status, "failed to prefetch jobs"));
        ready(jobs.ok())
    })
}

/// Reads the jobs whose counters were overwritten after revision `after`.
fn search(etcd: &Client, after: i64) -> impl Stream<Item = Result<Vec<StoredJob>, Status>> {
    let is_frequent =
        move |counter: &&KeyValue| counter.version > 1 && counter.mod_revision > after;
    let mut pages = Pages::new(etcd, COUNTERS, PAGE_KEYS);
    let mut remaining = MAX_JOBS;
    try_stream! {
        while let Some(page) = pages.next().await? {
            let counters = page.keys.iter().filter(is_frequent).take(remaining);
            let names: Vec<_> = counters.map(|counter| name(counter, COUNTERS)).collect();
            for names in names.chunks(MAX_NAMES) {
                yield read::named(etcd, names).await?;
            }
            remaining -= names.len();
            if remaining == 0 {
                break;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::TryStreamExt;

    use super::*;
    use crate::store::etcd::{
        client::request::put,
        jobs::keys::{counter_key, job_key},
        server::with_test_store,
    };

    /// Writes each key in its own revision.
    async fn write(etcd: &Client, keys: impl IntoIterator<Item = String>) {
        for key in keys {
            etcd.apply(vec![put(key, "value", 0)]).await.unwrap();
        }
    }

    #[tokio::test]
    async fn finds_the_jobs_that_have_fired_repeatedly_and_recently() {
        with_test_store(async |etcd| {
            write(&etcd, ["busy", "idle", "new", "rare"].map(job_key)).await;
            write(&etcd, ["idle", "idle", "busy"].map(counter_key)).await;
            let revision = etcd.revision().await.unwrap();
            write(&etcd, ["rare", "busy"].map(counter_key)).await;

            let jobs = search(&etcd, revision).try_concat().await.unwrap();
            let names: Vec<_> = jobs.into_iter().map(|job| job.name).collect();
            assert_eq!(names, ["busy"]);
        })
        .await;
    }
}
