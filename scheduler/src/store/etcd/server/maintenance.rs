//! Limits the disk and memory usage of this replica's etcd member.

use std::{future::pending, time::Duration};

use futures::{StreamExt, stream};
use tokio::{sync::mpsc, time::sleep};
use tonic::{Code, Status};
use trilby_k8s::PodEvents;
use trilby_proto::etcd::{AlarmRequest, AlarmType, CompactionRequest, alarm_request::AlarmAction};
use trilby_runtime::Target;
use trilby_scheduler_core::etcd::maintenance::Planner;

use super::{Capacity, capacity::LogPadding, defragment::defragment};
use crate::{
    events,
    store::etcd::{
        client::{Client, request::delete},
        flags::Settings,
    },
};

/// Interval between measurements of the member's size.
const INTERVAL: Duration = Duration::from_secs(2);
/// Additional delay after a failure. Retries are spaced out because even a failed defragmentation
/// pauses the member.
const RETRY_INTERVAL: Duration = Duration::from_secs(8);
/// Maximum number of empty Raft log entries that may wait to be appended. One job of 4 MiB needs
/// this many entries as padding.
const MAX_PADDING: usize = 512;
/// A key that does not exist. Deleting it appends a log entry and creates no revision.
const PADDING_KEY: &str = "trilby/padding";

/// The task that compacts and defragments the member and disarms its alarm.
#[derive(Debug)]
pub(crate) struct Maintenance {
    etcd: Client,
    capacity: Capacity,
    has_space: Target,
    pod_events: PodEvents,
    padding: mpsc::Receiver<()>,
    padding_concurrency: usize,
}

/// The state of the maintenance loop.
#[derive(Debug)]
struct MaintenanceLoop {
    etcd: Client,
    capacity: Capacity,
    has_space: Target,
    pod_events: PodEvents,
    planner: Planner,
    is_full: bool,
}

// === impl Maintenance ===

impl Maintenance {
    /// Creates the maintenance task. The task reports `has_space` as healthy while the member
    /// accepts new jobs.
    pub(crate) fn new(
        etcd: Client,
        settings: &Settings,
        has_space: Target,
        pod_events: PodEvents,
    ) -> Self {
        let (sender, padding) = mpsc::channel(MAX_PADDING);
        has_space.ready();
        Self {
            capacity: Capacity::new(etcd.clone(), settings, sender),
            etcd,
            has_space,
            pod_events,
            padding,
            padding_concurrency: LogPadding::of(settings).concurrency,
        }
    }

    /// Returns the handle that checks whether the member has space for a new job.
    pub(crate) fn capacity(&self) -> Capacity {
        self.capacity.clone()
    }

    pub(crate) async fn run(self) -> ! {
        let maintenance_loop = MaintenanceLoop {
            etcd: self.etcd.clone(),
            capacity: self.capacity,
            has_space: self.has_space,
            pod_events: self.pod_events,
            planner: Planner::default(),
            is_full: false,
        };
        tokio::select! {
            never = maintenance_loop.run() => never,
            never = pad_log(&self.etcd, self.padding, self.padding_concurrency) => never,
        }
    }
}

// === impl MaintenanceLoop ===

impl MaintenanceLoop {
    async fn run(mut self) -> ! {
        loop {
            sleep(INTERVAL).await;
            if let Err(status) = self.maintain().await {
                tracing::warn!(%status, "failed to compact or defragment etcd; retrying");
                sleep(RETRY_INTERVAL).await;
            }
        }
    }

    async fn maintain(&mut self) -> Result<(), Status> {
        // The supervisor of the etcd process already reports an unresponsive member.
        let (sample, limits) = match self.capacity.measure().await {
            Ok(measured) => measured,
            Err(status) => {
                tracing::debug!(%status, "failed to measure the size of etcd");
                return Ok(());
            }
        };
        self.report(limits.is_full(sample));
        let plan = self.planner.plan(sample, limits);
        if let Some(revision) = plan.compact {
            self.compact(revision).await?;
        }
        if plan.defragment {
            defragment(&self.etcd).await?;
        }
        if plan.disarm {
            self.disarm().await?;
        }
        Ok(())
    }

    fn report(&mut self, is_full: bool) {
        self.has_space.set(!is_full);
        match (std::mem::replace(&mut self.is_full, is_full), is_full) {
            (false, true) => events::store_full(&self.pod_events, &self.capacity.explanation()),
            (true, false) => events::store_recovered(&self.pod_events),
            _ => {}
        }
    }

    /// Compacts etcd's history up to `revision`. Waits until the compaction has finished, so that
    /// compactions cannot pile up in etcd. If the request times out, the retry waits for the
    /// original compaction.
    async fn compact(&self, revision: i64) -> Result<(), Status> {
        let request = CompactionRequest {
            revision,
            physical: true,
        };
        let compact = || async { self.etcd.kv().compact(request).await };
        match self.etcd.retry(compact).await {
            // Another replica or an earlier attempt has compacted this revision.
            Err(status) if status.code() == Code::OutOfRange => Ok(()),
            result => result.map(drop),
        }
    }

    /// Disarms all `NOSPACE` alarms. A member that is still above its quota raises its alarm again
    /// on the next write.
    async fn disarm(&self) -> Result<(), Status> {
        let mut client = self.etcd.maintenance();
        let alarms = client.alarm(AlarmRequest::default()).await?.into_inner();
        for alarm in alarms.alarms {
            if alarm.alarm() == AlarmType::Nospace {
                let request = AlarmRequest {
                    action: AlarmAction::Deactivate.into(),
                    member_id: alarm.member_id,
                    alarm: alarm.alarm,
                };
                client.alarm(request).await?;
            }
        }
        Ok(())
    }
}

/// Appends one empty Raft log entry for each message received on `padding`. See
/// [`trilby_scheduler_core::etcd::maintenance::padding`].
async fn pad_log(etcd: &Client, mut padding: mpsc::Receiver<()>, concurrency: usize) -> ! {
    let entries = stream::poll_fn(|context| padding.poll_recv(context));
    let append = |()| async {
        if let Err(status) = etcd.apply(vec![delete(PADDING_KEY)]).await {
            tracing::debug!(%status, "failed to pad the etcd log");
        }
    };
    entries.for_each_concurrent(concurrency, append).await;
    pending().await
}
