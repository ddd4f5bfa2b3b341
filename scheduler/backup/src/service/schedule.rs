//! The loop that takes a backup whenever the newest one is older than the interval.

use std::{sync::Arc, time::Duration};

use anyhow::{Context, Result};
use rustls::ClientConfig;
use tokio::time::{Instant, sleep};
use trilby_diagnostics::Reason;
use trilby_k8s::PodEvents;
use trilby_proto::backup::v1::ExportRequest;
use trilby_runtime::{Backoff, Target, chain, now};

use super::{flags::Flags, metrics::Metrics};
use crate::{archive::Archive, save};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Minimum and maximum backoff after a failed backup.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_secs(2), Duration::from_mins(2)];
/// How long backups may fail before the failure is published and the pod becomes unready. Failures
/// are normal while the control plane is installed or upgraded.
const REPORT_FAILURE_AFTER: Duration = Duration::from_mins(5);

/// The task that takes the scheduled backups.
#[derive(Debug)]
pub(super) struct Schedule {
    pub(super) flags: Flags,
    pub(super) archive: Archive,
    /// The configuration for connections to the scheduler.
    pub(super) tls: Arc<ClientConfig>,
    pub(super) metrics: Metrics,
    pub(super) is_working: Target,
    pub(super) pod_events: PodEvents,
}

// === impl Schedule ===

impl Schedule {
    pub(super) async fn run(self) -> ! {
        loop {
            self.is_working.ready();
            sleep(self.time_until_due()).await;
            let started = Instant::now();
            let mut backoff = Backoff::new(RETRY_INTERVALS[0], RETRY_INTERVALS[1]);
            while let Err(error) = self.back_up().await {
                self.report(&chain(&*error), started.elapsed());
                backoff.wait().await;
            }
        }
    }

    /// Reads the schedule from the directory, so that restarts of the pod do not affect it.
    fn time_until_due(&self) -> Duration {
        let now = now();
        let backups = self.archive.backups_until(now).unwrap_or_default();
        let newest = backups.into_iter().next().unwrap_or_default();
        self.metrics.set(&newest, self.flags.interval);
        let age = Duration::from_secs(now.as_second().abs_diff(newest.time));
        self.flags.interval.saturating_sub(age)
    }

    async fn back_up(&self) -> Result<()> {
        let address = &self.flags.scheduler_address;
        let scheduler = trilby_identity::channel(address, Some(self.tls.clone()), CONNECT_TIMEOUT);
        let scheduler = scheduler.await;
        let scheduler = scheduler.with_context(|| format!("failed to connect to {address}"))?;
        let time = now();
        let path = self.archive.path(time);
        // A lower limit must free space even if the volume is too full for another backup.
        self.prune();
        let pod_events = self.pod_events.clone();
        let keep = self.flags.keep;
        let file = self.archive.new_file(time, move || {
            let note = format!(
                "the volume has no room for {keep} backups and the next one, so the oldest was \
                 deleted early"
            );
            tracing::warn!("{note}");
            pod_events.publish("BackUp", Reason::BackupVolumeTooSmall, note);
        })?;
        let counts = save(
            scheduler,
            ExportRequest::default(),
            time,
            None,
            file,
            |_| {},
        )
        .await?;
        tracing::info!(file = %path.display(), jobs = counts.jobs, "took a backup");
        self.prune();
        Ok(())
    }

    fn prune(&self) {
        if let Err(error) = self.archive.prune(self.flags.keep.get(), now()) {
            tracing::warn!(%error, "failed to delete expired backups");
        }
    }

    fn report(&self, error: &str, failing_for: Duration) {
        self.metrics.failures.inc();
        tracing::warn!(error, "failed to take a backup; retrying");
        if failing_for > REPORT_FAILURE_AFTER {
            self.is_working.unready();
            let note = format!("failed to take a scheduled backup of the jobs: {error}");
            self.pod_events
                .publish("BackUp", Reason::BackupFailed, note);
        }
    }
}
