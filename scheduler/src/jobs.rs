//! Follows the stored jobs: all of them, then their changes.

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
    dispatcher::Events,
    etcd::{Client, Page, Pages, Watch, request::get},
    events,
};

/// After a failure, before all jobs are read again.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Keys that are read in one transaction; an etcd of others allows 128.
const BATCH: usize = 100;
/// The most keys per page when all jobs are loaded.
const PAGE_KEYS: usize = 1000;
/// The most batches of changes between two pages, so that constant writes cannot stop a load.
const MAX_CATCH_UP_BATCHES: usize = 20;

/// The addresses of all replicas while this one is a member, and of the others once it has left.
pub(crate) type Hosts = watch::Receiver<Option<Vec<String>>>;

/// By the name of the job.
type Counters = HashMap<String, StoredCounter>;

/// The end key and the revision of each page that has been loaded, in the order of the keys.
///
/// Pages are read at different revisions while the watch is already running. A change is applied
/// only if it is newer than the page of its key.
#[derive(Debug, Default)]
struct LoadedPages(Vec<(Bytes, i64)>);

/// Tells the dispatcher of the stored jobs whenever the replicas agree.
#[derive(Debug)]
pub(crate) struct Jobs {
    etcd: Client,
    events: Events,
    quorum: watch::Receiver<Option<Quorum>>,
    hosts: watch::Sender<Option<Vec<String>>>,
    usage: Arc<Mutex<Usage>>,
    pod_events: PodEvents,
}

// === impl LoadedPages ===

impl LoadedPages {
    /// Returns false if a page includes the change, or if the page of its key is still to be read.
    fn lacks(&self, change: &KeyValue) -> bool {
        let page = self.0.partition_point(|(end, _)| *end <= change.key);
        self.0
            .get(page)
            .is_some_and(|(_, revision)| change.mod_revision > *revision)
    }
}

// === impl Jobs ===

impl Jobs {
    /// With the replicas' agreement, as it changes.
    pub(crate) fn new(
        etcd: Client,
        events: &Events,
        quorum: watch::Receiver<Option<Quorum>>,
        pod_events: PodEvents,
    ) -> Self {
        Self {
            etcd,
            events: events.source(),
            quorum,
            hosts: watch::Sender::new(None),
            usage: Arc::default(),
            pod_events,
        }
    }

    /// Returns the replicas. They are published before the jobs are loaded, so that a long load
    /// does not block requests.
    pub(crate) fn hosts(&self) -> Hosts {
        self.hosts.subscribe()
    }

    /// What they take, as long as there are replicas.
    pub(crate) fn usage(&self) -> Arc<Mutex<Usage>> {
        self.usage.clone()
    }

    /// Follows them until the replica takes no part any more, and then sends sidecars to the others until
    /// `closing`.
    pub(crate) async fn run(mut self, closing: CancellationToken) {
        let mut others = Vec::new();
        while let Some(quorum) = self.wait_for_quorum().await {
            others = quorum.others();
            let mut changes = self.quorum.clone();
            tokio::select! {
                // First, so that nothing is fired by an agreement that is over.
                biased;
                _ = changes.changed() => {}
                Err(status) = self.follow(quorum) => {
                    // Without the watch, the dispatcher would fire jobs that have been deleted.
                    self.events.send(Event::QuorumLost).await;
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
        let (hosts, own) = (quorum.hosts.clone(), quorum.partition);
        self.events.send(Event::Quorum(quorum)).await;
        let revision = self.etcd.revision().await?;
        let mut watch = Watch::open(&self.etcd, JOBS, revision).await?;
        self.hosts.send_replace(Some(hosts));
        let loaded = self.load(&mut watch, own).await?;
        self.events.send(Event::Loaded).await;
        loop {
            self.apply(watch.next().await?, &loaded, own, &self.usage)
                .await?;
        }
    }

    /// Reads all jobs with their counters. It keeps up with the watch meanwhile, because etcd
    /// cancels a watch that falls behind a compaction.
    async fn load(&self, watch: &mut Watch, own: Partition) -> Result<LoadedPages, Status> {
        let mut pages = Pages::new(&self.etcd, JOBS, PAGE_KEYS);
        // The quotas apply to the previous usage until the new one is complete.
        let (mut loaded, usage) = (LoadedPages::default(), Mutex::default());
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

    /// Applies the changes that have arrived, so that a job deleted during the load does not fire.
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

    /// The counters of the jobs of a page.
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
        for changes in changes.chunks(BATCH) {
            let mut counters = self.counters_of(changes, own).await?;
            for change in changes {
                let job = change.kv.clone().unwrap_or_default();
                if change.r#type() == EventType::Put {
                    let counter = counters.remove(name(&job, JOBS));
                    self.put(job, counter, own, usage).await;
                } else {
                    let name = name(&job, JOBS).to_owned();
                    usage.lock().delete(&name);
                    self.events.send(Event::Deleted { name }).await;
                }
            }
        }
        Ok(())
    }

    /// Reads the counters of this replica's repeating jobs, which an import brings along.
    ///
    /// The counter of a job that fires once holds only its failed attempts. Every step of a
    /// workflow is such a job, so it is not delayed by this read.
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
        let answers = self.etcd.transact(transaction).await?.responses;
        let found = answers
            .into_iter()
            .flat_map(|answer| match answer.response {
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
        // The payload of another replica's job is not copied. An older version may have been ours.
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
        self.events.send(event).await;
    }
}

/// The bytes that a job takes, by its composed name and its record.
pub(crate) fn size(name: &str, value: &[u8]) -> usize {
    name.len() + value.len()
}

/// Where it is stored how far a job has come.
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

/// A key without what it begins with. One that is no text is of no scheduler, and fits no metadata.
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
