//! Follows the stored jobs: all of them, then their changes.

use std::{collections::HashMap, convert::Infallible, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::StreamExt;
use parking_lot::Mutex;
use proto::etcd::{Event as Change, KeyValue, TxnRequest, event::EventType, response_op::Response};
use scheduler_core::{
    Event, Partition, Quorum, StoredJob, Usage,
    name::{COUNTERS, JOBS},
    record::partition_id,
};
use tokio::{sync::watch, time::sleep};
use tokio_util::sync::CancellationToken;
use tonic::Status;

use crate::{
    dispatcher::Events,
    etcd::{Client, Page, request::get},
};

/// After a failure, before all jobs are read again.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Keys that are read in one transaction; an etcd of others allows 128.
const BATCH: usize = 100;

/// The addresses of all replicas while this one fires its jobs, and of the others once it has left.
pub(crate) type Hosts = watch::Receiver<Option<Vec<String>>>;

/// By the name of the job.
type Counters = HashMap<String, Bytes>;

/// Tells the dispatcher of the stored jobs whenever the replicas agree.
#[derive(Debug)]
pub(crate) struct Jobs {
    etcd: Client,
    events: Events,
    quorum: watch::Receiver<Option<Quorum>>,
    hosts: watch::Sender<Option<Vec<String>>>,
    usage: Arc<Mutex<Usage>>,
}

// === impl Jobs ===

impl Jobs {
    /// With the replicas' agreement, as it changes.
    pub(crate) fn new(
        etcd: Client,
        events: &Events,
        quorum: watch::Receiver<Option<Quorum>>,
    ) -> Self {
        Self {
            etcd,
            events: events.source(),
            quorum,
            hosts: watch::Sender::new(None),
            usage: Arc::default(),
        }
    }

    /// The replicas, once all jobs are read.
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
                    tracing::warn!(%status, "the stored jobs are read again");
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
        let revision = self.load().await?;
        let mut changes = self.etcd.watch(JOBS.to_owned(), revision + 1).await?;
        self.events.send(Event::Loaded).await;
        self.hosts.send_replace(Some(hosts));
        loop {
            self.apply(&changes.next().await?, own).await?;
        }
    }

    /// Reads all jobs with their counters, as they are at one revision, and returns that.
    async fn load(&self) -> Result<i64, Status> {
        let mut pages = std::pin::pin!(self.etcd.list(JOBS.to_owned()));
        let mut revision = 0;
        *self.usage.lock() = Usage::default();
        while let Some(page) = pages.next().await.transpose()? {
            revision = page.revision;
            let mut counters = self.counters(&page).await?;
            for job in page.keys {
                let counter = counters.remove(name(&job, JOBS));
                self.put(job, counter).await;
            }
        }
        Ok(revision)
    }

    /// The counters of the jobs of a page.
    async fn counters(&self, page: &Page) -> Result<Counters, Status> {
        let [Some(first), Some(last)] = [page.keys.first(), page.keys.last()] else {
            return Ok(Counters::new());
        };
        let [first, last] = [first, last].map(counter_key);
        let found = self.etcd.between(first, &last, page.revision).await?;
        Ok(by_name(found))
    }

    async fn apply(&self, changes: &[Change], own: Partition) -> Result<(), Status> {
        for changes in changes.chunks(BATCH) {
            let mut counters = self.counters_of(changes, own).await?;
            for change in changes {
                let job = change.kv.clone().unwrap_or_default();
                if change.r#type() == EventType::Put {
                    let counter = counters.remove(name(&job, JOBS));
                    self.put(job, counter).await;
                } else {
                    let name = name(&job, JOBS).to_owned();
                    self.usage.lock().delete(&name);
                    self.events.send(Event::Deleted { name }).await;
                }
            }
        }
        Ok(())
    }

    /// The counters of own jobs that were written: an import brings them along.
    async fn counters_of(&self, changes: &[Change], own: Partition) -> Result<Counters, Status> {
        let written = changes
            .iter()
            .filter(|change| change.r#type() == EventType::Put);
        let written = written.filter_map(|change| change.kv.as_ref());
        let is_own = |job: &&KeyValue| partition_id(&job.value).is_ok_and(|id| own.owns(id));
        let success: Vec<_> = written
            .filter(is_own)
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

    async fn put(&self, job: KeyValue, counter: Option<Bytes>) {
        let name = name(&job, JOBS).to_owned();
        self.usage.lock().put(&name, size(&name, &job.value));
        let job = StoredJob {
            name,
            revision: job.mod_revision,
            value: job.value.into(),
            counter: counter.map(Into::into),
        };
        self.events.send(Event::Put(job)).await;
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

fn by_name(counters: impl IntoIterator<Item = KeyValue>) -> Counters {
    let named = |counter: KeyValue| (name(&counter, COUNTERS).to_owned(), counter.value);
    counters.into_iter().map(named).collect()
}

/// A key without what it begins with. One that is no text is of no scheduler, and fits no metadata.
fn name<'k>(found: &'k KeyValue, prefix: &str) -> &'k str {
    let key = std::str::from_utf8(&found.key).unwrap_or_default();
    key.strip_prefix(prefix).unwrap_or_default()
}
