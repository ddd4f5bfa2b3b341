//! The metrics of the backup service.

use std::time::Duration;

use prometheus_client::metrics::{counter::Counter, gauge::Gauge};
use trilby_proto::backup::v1::ArchivedBackup;
use trilby_runtime::Process;

/// The properties of the newest backup, and the number of failures.
#[derive(Debug, Default)]
pub(super) struct Metrics {
    time: Gauge,
    jobs: Gauge,
    bytes: Gauge,
    interval: Gauge,
    pub(super) failures: Counter,
}

// === impl Metrics ===

impl Metrics {
    pub(super) fn register(process: &Process) -> Self {
        let metrics = Self::default();
        process.metrics(|registry| {
            registry.register(
                "trilby_scheduler_backup_timestamp_seconds",
                "Start of the newest scheduled backup in Unix seconds, or 0 if there is none",
                metrics.time.clone(),
            );
            registry.register(
                "trilby_scheduler_backup_jobs",
                "Number of jobs in the newest scheduled backup",
                metrics.jobs.clone(),
            );
            registry.register(
                "trilby_scheduler_backup_size_bytes",
                "Size of the newest scheduled backup",
                metrics.bytes.clone(),
            );
            registry.register(
                "trilby_scheduler_backup_interval_seconds",
                "Configured interval between scheduled backups",
                metrics.interval.clone(),
            );
            registry.register(
                "trilby_scheduler_backup_failures",
                "Number of failed attempts to take a scheduled backup",
                metrics.failures.clone(),
            );
        });
        metrics
    }

    pub(super) fn set(&self, newest: &ArchivedBackup, interval: Duration) {
        self.time.set(newest.time);
        self.jobs.set(newest.jobs.cast_signed());
        self.bytes.set(newest.bytes.cast_signed());
        self.interval.set(interval.as_secs().cast_signed());
    }
}
