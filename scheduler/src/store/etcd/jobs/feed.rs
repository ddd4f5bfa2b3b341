//! Reports the stored jobs and their changes to the dispatcher.

use std::{pin::pin, sync::Arc, time::Duration};

use futures::StreamExt;
use parking_lot::Mutex;
use tokio::{sync::watch, time::sleep};
use tonic::Status;
use trilby_k8s::PodEvents;
use trilby_proto::etcd::{Event as Change, KeyValue, event::EventType};
use trilby_scheduler_core::{
    Event, Load, PartitionEvent, Quorum, StoredJob, Usage,
    etcd::keys::{JOBS, RESTORE},
    record::{has_schedule, partition_id},
    usage::size,
};

use super::{
    keys::{counter_key, name, stored_job},
    prefetch, read, restore,
};
use crate::store::etcd::events;
use crate::{
    dispatcher::DispatcherHandle,
    store::etcd::client::{Client, Watch, request::end},
};

/// Delay after a failure before all jobs are reloaded.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The time that sidecars get to fetch the last list of replicas before the only replica exits.
const DETACH_TIME: Duration = Duration::from_millis(250);
/// Maximum number of keys read per transaction. An external etcd allows 128 operations by default.
const BATCH_SIZE: usize = 100;
/// Maximum number of keys per page when loading all jobs.
const PAGE_KEYS: usize = 1000;

/// The task that loads and watches the jobs while the replicas have a quorum.
#[derive(Debug)]
pub(super) struct Feed {
    pub(super) etcd: Client,
    pub(super) dispatcher: DispatcherHandle,
    /// The addresses are published before the jobs are loaded, so that loading blocks no request.
    pub(super) hosts: watch::Sender<Option<Vec<String>>>,
    pub(super) usage: Arc<Mutex<Usage>>,
    pub(super) pod_events: PodEvents,
}

/// Passes the jobs of one partition to the dispatcher, and counts the jobs of all partitions.
#[derive(Clone, Copy)]
struct Reporter<'f> {
    feed: &'f Feed,
    quorum: &'f Quorum,
    usage: &'f Mutex<Usage>,
}

// === impl Feed ===

impl Feed {
    /// Runs until the sender of `quorums` is dropped, which means that this replica has left the
    /// cluster. Then advertises only the other replicas to sidecars.
    pub(super) async fn run(self, mut quorums: watch::Receiver<Option<Quorum>>) {
        let mut last = None;
        while let Some(quorum) = wait_for_quorum(&mut quorums).await {
            last = Some(quorum.clone());
            tokio::select! {
                // Check for a quorum change first, so that no job fires under an outdated quorum.
                biased;
                _ = quorums.changed() => {}
                Err(status) = self.follow(quorum) => {
                    // Without the watch, the dispatcher would fire jobs that have been deleted.
                    self.dispatcher.send(PartitionEvent::QuorumLost).await;
                    events::jobs_load_failed(&self.pod_events, status.message());
                    sleep(RETRY_INTERVAL).await;
                }
            }
            self.hosts.send_replace(None);
        }
        let Some(last) = last else { return };
        let others = last.others();
        if others.is_empty() {
            self.detach_activities(&last.hosts).await;
        } else {
            self.hosts.send_replace(Some(others));
        }
    }

    /// Makes sidecars replace their streams before the only replica exits.
    ///
    /// daprd ties a running activity to the stream that delivered it, even after that stream has
    /// closed. If the activity finishes while no scheduler runs, daprd discards the result as soon
    /// as it replaces the stream, and runs the activity again. If it replaces the stream earlier, it
    /// keeps the result (`pkg/actors/targets/workflow/activity/owner.go`).
    async fn detach_activities(&self, own: &[String]) {
        // Only a changed list is sent to sidecars, so this one names the replica twice.
        self.hosts.send_replace(Some([own, own].concat()));
        sleep(DETACH_TIME).await;
        self.hosts.send_replace(None);
    }

    async fn follow(&self, quorum: Quorum) -> Result<!, Status> {
        let reporter = Reporter {
            feed: self,
            quorum: &quorum,
            usage: &self.usage,
        };
        // The previous quorum may have been replaced without a gap.
        self.dispatcher.send(PartitionEvent::QuorumLost).await;
        let (restore, revision) = restore::read(&self.etcd).await?;
        let mut watch = Watch::open(&self.etcd, JOBS, end(RESTORE), revision).await?;
        let restore = restore.and_then(|restore| restore.held_id());
        // This event pauses jobs while sidecars react to the list, so no request to etcd may come
        // between the two.
        self.dispatcher
            .send(PartitionEvent::Quorum {
                quorum: quorum.clone(),
                revision,
            })
            .await;
        self.dispatcher.send(PartitionEvent::Restore(restore)).await;
        self.hosts.send_replace(Some(quorum.hosts.clone()));

        // The quotas apply to the previous usage until the new one is complete.
        let usage = Mutex::default();
        let loader = Reporter {
            usage: &usage,
            ..reporter
        };
        loader.load(&mut watch, revision).await?;
        *self.usage.lock() = usage.into_inner();
        self.dispatcher.send(PartitionEvent::Loaded).await;
        loop {
            reporter.apply(watch.next().await?).await?;
        }
    }
}

async fn wait_for_quorum(quorums: &mut watch::Receiver<Option<Quorum>>) -> Option<Quorum> {
    quorums.wait_for(Option::is_some).await.ok()?.clone()
}

// === impl Reporter ===

impl Reporter<'_> {
    /// Reports the jobs that existed at `revision`. Meanwhile, also reports the changes from `watch`,
    /// so that a new job does not wait for the load.
    async fn load(self, watch: &mut Watch, revision: i64) -> Result<(), Status> {
        let etcd = &self.feed.etcd;
        let mut load = Load::new(revision);
        let mut pages = pin!(read::with_progress(etcd.clone(), "", PAGE_KEYS));
        let mut prefetched = pin!(prefetch::frequent_jobs(etcd, revision).fuse());
        loop {
            let jobs = tokio::select! {
                changes = watch.next() => {
                    let changes = changes?;
                    for changed in changes.iter().filter_map(|change| change.kv.as_ref()) {
                        load.changed(name(changed, JOBS));
                    }
                    self.apply(changes).await?;
                    continue;
                }
                Some(jobs) = prefetched.next() => load.prefetched(jobs),
                page = pages.next() => match page {
                    Some(page) => load.page(page?),
                    None => return Ok(()),
                },
            };
            for job in jobs {
                self.put(job).await;
            }
        }
    }

    async fn apply(self, changes: Vec<Change>) -> Result<(), Status> {
        for changes in changes.chunks(BATCH_SIZE) {
            let keys = changes.iter().map(|change| self.counter_to_read(change));
            let keys: Vec<_> = keys.collect();
            let needed = keys.iter().flatten().cloned().collect();
            let last = changes.last().and_then(|change| change.kv.as_ref());
            // All later changes wait for this read, so it must not wait for a busy leader.
            let revision = last.map_or(i64::MAX, |last| last.mod_revision);
            let counters = self.feed.etcd.get_all_since(needed, revision);
            let mut counters = counters.await?.into_iter();
            for (change, key) in changes.iter().zip(&keys) {
                let counter = key.as_ref().and_then(|_| counters.next());
                self.apply_one(change, counter.flatten()).await;
            }
        }
        Ok(())
    }

    /// Returns the counter key of the job that `change` writes, if the job repeats and this replica
    /// owns it. Even a newly written job can have a counter, if the job was imported.
    ///
    /// One-time jobs are skipped, because their counters hold only failed attempts. Workflows use
    /// only one-time jobs, so they are not delayed by reading counters.
    fn counter_to_read(self, change: &Change) -> Option<String> {
        let job = change.kv.as_ref()?;
        let is_job = job.key.starts_with(JOBS.as_bytes());
        let is_needed =
            is_job && !self.is_foreign(name(job, JOBS), &job.value) && has_schedule(&job.value);
        is_needed.then(|| counter_key(name(job, JOBS)))
    }

    async fn apply_one(self, change: &Change, counter: Option<KeyValue>) {
        let changed = change.kv.clone().unwrap_or_default();
        let is_put = change.r#type() == EventType::Put;
        if changed.key == RESTORE {
            let restore = if is_put {
                restore::decode(&changed)
            } else {
                None
            };
            let event = PartitionEvent::Restore(restore.and_then(|restore| restore.held_id()));
            self.feed.dispatcher.send(event).await;
        } else if !changed.key.starts_with(JOBS.as_bytes()) {
            // The leadership keys sort between the jobs and the restore.
        } else if is_put && self.is_foreign(name(&changed, JOBS), &changed.value) {
            // Do not copy the payload of a job that another replica owns.
            let name = name(&changed, JOBS).to_owned();
            self.put_foreign(name, &changed.value).await;
        } else if is_put {
            self.put(stored_job(changed, counter)).await;
        } else {
            let name = name(&changed, JOBS).to_owned();
            self.usage.lock().delete(&name);
            self.feed.dispatcher.send(Event::Deleted { name }).await;
        }
    }

    async fn put(self, job: StoredJob) {
        if self.is_foreign(&job.name, &job.value) {
            return self.put_foreign(job.name, &job.value).await;
        }
        self.count(&job.name, &job.value);
        self.feed.dispatcher.send(PartitionEvent::Put(job)).await;
    }

    /// Reports a job of another replica as deleted, because this replica may have owned it before.
    async fn put_foreign(self, name: String, record: &[u8]) {
        tracing::debug!(job = name, "another replica owns job");
        self.count(&name, record);
        self.feed.dispatcher.send(Event::Deleted { name }).await;
    }

    fn count(self, name: &str, record: &[u8]) {
        self.usage.lock().put(name, size(name, record));
    }

    /// Returns true if another replica owns the encoded job.
    fn is_foreign(self, name: &str, record: &[u8]) -> bool {
        partition_id(record).is_ok_and(|id| !self.quorum.owns(name, id))
    }
}
