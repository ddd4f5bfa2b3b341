//! Reads jobs together with their counters.
//!
//! A job and its counter must be read at the same revision. If the job finished between two reads,
//! it would appear to have no progress, and all of its ticks would fire again.

use std::collections::HashMap;

use async_stream::try_stream;
use futures::Stream;
use tonic::{Code, Status};
use trilby_scheduler_core::{
    StoredJob,
    etcd::keys::{COUNTERS, JOBS},
};

use super::keys::{counter_key, job_key, name, stored_job};
use crate::store::etcd::client::{Client, Page, Pages};

/// Maximum number of jobs to read in one transaction. This many jobs of the maximum size fit into a
/// response.
pub(super) const MAX_NAMES: usize = 12;

/// Reads the jobs whose names start with `prefix` without their counters, at most `page_keys` at a
/// time.
pub(super) fn without_progress(
    etcd: &Client,
    prefix: &str,
    page_keys: usize,
) -> impl Stream<Item = Result<Vec<StoredJob>, Status>> + use<> {
    let mut pages = Pages::new(etcd, &job_key(prefix), page_keys);
    try_stream! {
        while let Some(page) = pages.next().await? {
            yield page.keys.into_iter().map(|job| stored_job(job, None)).collect();
        }
    }
}

/// Reads the jobs whose names start with `prefix` with their counters, at most `page_keys` at a time.
pub(super) fn with_progress(
    etcd: Client,
    prefix: &str,
    page_keys: usize,
) -> impl Stream<Item = Result<Vec<StoredJob>, Status>> + use<> {
    let mut pages = Pages::new(&etcd, &job_key(prefix), page_keys);
    try_stream! {
        while let Some(page) = pages.next().await? {
            yield with_counters(&etcd, page).await?;
        }
    }
}

/// Reads the jobs with these names, in the same order. Omits the jobs that do not exist.
pub(super) async fn named(etcd: &Client, names: &[&str]) -> Result<Vec<StoredJob>, Status> {
    let mut jobs = Vec::new();
    for names in names.chunks(MAX_NAMES) {
        let keys = names.iter();
        let keys = keys.flat_map(|name| [job_key(name), counter_key(name)]);
        let mut found = etcd.get_all(keys).await?.into_iter();
        while let (Some(job), Some(counter)) = (found.next(), found.next()) {
            jobs.extend(job.map(|job| stored_job(job, counter)));
        }
    }
    Ok(jobs)
}

async fn with_counters(etcd: &Client, page: Page) -> Result<Vec<StoredJob>, Status> {
    let names = page.keys.iter().map(|job| name(job, JOBS));
    let names: Vec<_> = names.filter(|name| !name.is_empty()).collect();
    let (Some(first), Some(last)) = (names.first(), names.last()) else {
        return Ok(Vec::new());
    };
    let counters = etcd.between(counter_key(first), counter_key(last), page.revision);
    let counters = match counters.await {
        // etcd has compacted the page's revision.
        Err(status) if status.code() == Code::OutOfRange => return named(etcd, &names).await,
        counters => counters?.into_iter(),
    };
    let mut counters: HashMap<_, _> = counters
        .map(|counter| (name(&counter, COUNTERS).to_owned(), counter))
        .collect();
    let jobs = page.keys.into_iter();
    let jobs = jobs.filter(|job| !name(job, JOBS).is_empty()).map(|job| {
        let counter = counters.remove(name(&job, JOBS));
        stored_job(job, counter)
    });
    Ok(jobs.collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::etcd::{
        client::request::{delete, put},
        server::with_test_store,
    };

    #[tokio::test]
    async fn a_job_that_finishes_during_the_read_keeps_its_progress() {
        with_test_store(async |etcd| {
            let keys = [job_key("a"), counter_key("a")];
            let stored = keys.clone().map(|key| put(key, "value", 0));
            etcd.apply(stored.into()).await.unwrap();
            let page = Pages::new(&etcd, JOBS, 1).next().await.unwrap().unwrap();

            etcd.apply(keys.map(delete).into()).await.unwrap();
            let jobs = with_counters(&etcd, page).await.unwrap();
            assert_eq!(jobs[0].counter.as_ref().unwrap().value, b"value");
        })
        .await;
    }
}
