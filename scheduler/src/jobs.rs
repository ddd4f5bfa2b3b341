//! Loads all stored jobs and then watches them for changes.

use std::{collections::HashMap, convert::Infallible, sync::Arc, time::Duration};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::{sync::watch, time::sleep};
use tokio_util::sync::CancellationToken;
use tonic::Status;
use trilby_k8s::PodEvents;
use trilby_proto::etcd::{
    Event as Change, KeyValue, TxnRequest, event::EventType, response_op::Response,
};
use trilby_scheduler_core::{
    Event, Partition, Quorum, StoredCounter, StoredJob, Usage,
    name::{COUNTERS, JOBS},
    record::{has_schedule, partition_id},
};

use crate::{
    dispatcher::DispatcherHandle,
    etcd::{Client, Page, Pages, Watch, request::get},
    events,
};

/// Delay after a failure before all jobs are reloaded.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of keys read per transaction. An external etcd allows 128 operations by default.
const BATCH_SIZE: usize = 100;
/// Maximum number of keys per page when loading all jobs.
const PAGE_KEYS: usize = 1000;
/// Maximum number of batches of watch events to apply before the next page of jobs is read. The
/// limit prevents constant writes from stalling the initial load.
const MAX_CATCH_UP_BATCHES: usize = 20;

/// The replica addresses to advertise to sidecars, or `None` while there is no quorum. After this
/// replica has left, the list contains only the other replicas.
pub(crate) type Hosts = watch::Receiver<Option<Vec<String>>>;

/// Stored counters, keyed by job name.
type Counters = HashMap<String, StoredCounter>;

/// The end key and the revision of each page that has been loaded, in the order of the keys.
///
/// Pages are read at different revisions while the watch is already running. A change is applied
/// only if it is newer than the page that covers the changed key.
#[derive(Debug, Default)]
struct LoadedPages(Vec<(Bytes, i64)>);

/// The task that sends the stored jobs and their changes to the dispatcher. It does so only while
/// the replicas have a quorum.
#[derive(Debug)]
pub(crate) struct Jobs {
    etcd: Client,
    dispatcher: DispatcherHandle,
    quorum: watch::Receiver<Option<Quorum>>,
    hosts: watch::Sender<Option<Vec<String>>>,
    usage: Arc<Mutex<Usage>>,
    pod_events: PodEvents,
}

// === impl LoadedPages ===

impl LoadedPages {
    /// Returns true if a change is newer than the loaded page that covers its key. Returns false if
    /// that page already includes the change or has not been read yet.
    fn lacks(&self, change: &KeyValue) -> bool {
        let page = self.0.partition_point(|(end, _)| *end <= change.key);
        self.0
            .get(page)
            .is_some_and(|(_, revision)| change.mod_revision > *revision)
    }
}

// === impl Jobs ===

impl Jobs {
    /// Creates the task. `quorum` provides the replicas' current quorum, or `None` while they have
    /// none.
    pub(crate) fn new(
        etcd: Client,
        dispatcher: &DispatcherHandle,
        quorum: watch::Receiver<Option<Quorum>>,
        pod_events: PodEvents,
    ) -> Self {
        Self {
            etcd,
            dispatcher: dispatcher.source(),
            quorum,
            hosts: watch::Sender::new(None),
            usage: Arc::default(),
            pod_events,
        }
    }

    /// Returns a receiver of the replica addresses. The addresses are published before the jobs are
    /// loaded, so that slow loading does not block requests.
    pub(crate) fn hosts(&self) -> Hosts {
        self.hosts.subscribe()
    }

    /// Returns the storage used by each namespace's jobs. It is updated only while there is a
    /// quorum.
    pub(crate) fn usage(&self) -> Arc<Mutex<Usage>> {
        self.usage.clone()
    }

    /// Loads and watches the jobs until this replica leaves the cluster. Then advertises only the
    /// other replicas to sidecars until `closing` is canceled.
    pub(crate) async fn run(mut self, closing: CancellationToken) {
        let mut others = Vec::new();
        while let Some(quorum) = self.wait_for_quorum().await {
            others = quorum.others();
            let mut changes = self.quorum.clone();
            tokio::select! {
                // Check for a quorum change first, so that no job fires under an outdated quorum.
                biased;
                _ = changes.changed() => {}
                Err(status) = self.follow(quorum) => {
                    // Without the watch, the dispatcher would fire jobs that have been deleted.
                    self.dispatcher.send(Event::QuorumLost).await;
                    events::jobs_load_failed(&self.pod_events, status.message());
                    sleep(RETRY_INTERVAL).await;
                }
            }
            self.hosts.send_replace(None);
        }
        if !others.is_empty() {
            self.hosts.send_replace(Some(others));
        }
        closing.cancelled().await;
    }

    async fn wait_for_quorum(&mut self) -> Option<Quorum> {
        let quorum = self.quorum.wait_for(Option::is_some).await;
        quorum.ok()?.clone()
    }

    async fn follow(&self, quorum: Quorum) -> Result<Infallible, Status> {
        let hosts = quorum.hosts.clone();
        let own = quorum.partition;
        self.dispatcher.send(Event::Quorum(quorum)).await;
        let revision = self.etcd.revision().await?;
        let mut watch = Watch::open(&self.etcd, JOBS, revision).await?;
        self.hosts.send_replace(Some(hosts));
        let loaded = self.load(&mut watch, own).await?;
        self.dispatcher.send(Event::Loaded).await;
        loop {
            self.apply(watch.next().await?, &loaded, own, &self.usage)
                .await?;
        }
    }

    /// Reads all jobs with their counters. Also keeps reading from the watch, because etcd cancels
    /// a watch that falls behind a compaction.
    async fn load(&self, watch: &mut Watch, own: Partition) -> Result<LoadedPages, Status> {
        let mut pages = Pages::new(&self.etcd, JOBS, PAGE_KEYS);
        // The quotas apply to the previous usage until the new one is complete.
        let mut loaded = LoadedPages::default();
        let usage = Mutex::default();
        while let Some(page) = pages.next().await? {
            let mut counters = self.counters(&page).await?;
            for job in page.keys {
                let counter = counters.remove(name(&job, JOBS));
                self.put(job, counter, own, &usage).await;
            }
            loaded.0.push((page.end, page.revision));
            self.catch_up(watch, &loaded, own, &usage).await?;
        }
        *self.usage.lock() = usage.into_inner();
        Ok(loaded)
    }

    /// Applies the changes that the watch has received so far. This prevents a job from firing if
    /// it was deleted while the jobs were loading.
    async fn catch_up(
        &self,
        watch: &mut Watch,
        loaded: &LoadedPages,
        own: Partition,
        usage: &Mutex<Usage>,
    ) -> Result<(), Status> {
        for _ in 0..MAX_CATCH_UP_BATCHES {
            let changes = watch.ready()?;
            if changes.is_empty() {
                break;
            }
            self.apply(changes, loaded, own, usage).await?;
        }
        Ok(())
    }

    /// Reads the counters of the jobs in a page.
    async fn counters(&self, page: &Page) -> Result<Counters, Status> {
        let [Some(first), Some(last)] = [page.keys.first(), page.keys.last()] else {
            return Ok(Counters::new());
        };
        let [first, last] = [first, last].map(counter_key);
        Ok(by_name(self.etcd.between(first, &last).await?))
    }

    async fn apply(
        &self,
        mut changes: Vec<Change>,
        loaded: &LoadedPages,
        own: Partition,
        usage: &Mutex<Usage>,
    ) -> Result<(), Status> {
        changes.retain(|change| change.kv.as_ref().is_some_and(|job| loaded.lacks(job)));
        for changes in changes.chunks(BATCH_SIZE) {
            let mut counters = self.counters_of(changes, own).await?;
            for change in changes {
                let job = change.kv.clone().unwrap_or_default();
                if change.r#type() == EventType::Put {
                    let counter = counters.remove(name(&job, JOBS));
                    self.put(job, counter, own, usage).await;
                } else {
                    let name = name(&job, JOBS).to_owned();
                    usage.lock().delete(&name);
                    self.dispatcher.send(Event::Deleted { name }).await;
                }
            }
        }
        Ok(())
    }

    /// Reads the counters of the repeating jobs in `changes` that this replica owns. Even a newly
    /// written job can have a counter, if the job was imported.
    ///
    /// One-time jobs are skipped, because their counters hold only failed attempts. Workflows use
    /// only one-time jobs, so they are not delayed by this read.
    async fn counters_of(&self, changes: &[Change], own: Partition) -> Result<Counters, Status> {
        let written = changes
            .iter()
            .filter(|change| change.r#type() == EventType::Put);
        let written = written.filter_map(|change| change.kv.as_ref());
        let is_own = |job: &&KeyValue| partition_id(&job.value).is_ok_and(|id| own.owns(id));
        let success: Vec<_> = written
            .filter(is_own)
            .filter(|job| has_schedule(&job.value))
            .map(|job| get(counter_key(job)))
            .collect();
        if success.is_empty() {
            return Ok(Counters::new());
        }
        let transaction = TxnRequest {
            success,
            ..TxnRequest::default()
        };
        let responses = self.etcd.transact(transaction).await?.responses;
        let found = responses
            .into_iter()
            .flat_map(|operation| match operation.response {
                Some(Response::ResponseRange(found)) => found.kvs,
                _ => Vec::new(),
            });
        Ok(by_name(found))
    }

    async fn put(
        &self,
        job: KeyValue,
        counter: Option<StoredCounter>,
        own: Partition,
        usage: &Mutex<Usage>,
    ) {
        let name = name(&job, JOBS).to_owned();
        usage.lock().put(&name, size(&name, &job.value));
        // Do not copy the payload of a job that another replica owns. Report the job as deleted,
        // because this replica may have owned an older version.
        let event = if partition_id(&job.value).is_ok_and(|id| !own.owns(id)) {
            Event::Deleted { name }
        } else {
            Event::Put(StoredJob {
                name,
                revision: job.mod_revision,
                value: job.value.into(),
                counter,
            })
        };
        self.dispatcher.send(event).await;
    }
}

/// Returns the size of a job in bytes: the length of its composed name plus its record.
pub(crate) fn size(name: &str, value: &[u8]) -> usize {
    name.len() + value.len()
}

/// Returns the key of a job's counter, which stores the job's progress.
pub(crate) fn counter_key(job: &KeyValue) -> String {
    format!("{COUNTERS}{}", name(job, JOBS))
}

pub(crate) fn stored_counter(counter: KeyValue) -> StoredCounter {
    StoredCounter {
        revision: counter.mod_revision,
        value: counter.value.into(),
    }
}

fn by_name(counters: impl IntoIterator<Item = KeyValue>) -> Counters {
    let named = |counter: KeyValue| (name(&counter, COUNTERS).to_owned(), stored_counter(counter));
    counters.into_iter().map(named).collect()
}

/// Returns the key of `found` without `prefix`. Returns an empty name if the key is not UTF-8. No
/// scheduler writes such a key, and the empty name matches no job metadata.
fn name<'k>(found: &'k KeyValue, prefix: &str) -> &'k str {
    let key = std::str::from_utf8(&found.key).unwrap_or_default();
    key.strip_prefix(prefix).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::included_in_its_page("a", 10, false)]
    #[case::newer_than_its_page("a", 11, true)]
    #[case::included_in_the_next_page("g", 11, false)]
    #[case::in_a_page_that_is_still_to_be_read("p", 99, false)]
    fn applies_only_changes_that_the_pages_lack(
        #[case] key: &'static str,
        #[case] mod_revision: i64,
        #[case] expected: bool,
    ) {
        let loaded = LoadedPages(vec![("g".into(), 10), ("p".into(), 20)]);
        let change = KeyValue {
            key: key.into(),
            mod_revision,
            ..KeyValue::default()
        };
        assert_eq!(loaded.lacks(&change), expected);
    }
}
