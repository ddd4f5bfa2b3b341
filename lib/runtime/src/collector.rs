//! Process metrics, under the standard names that dashboards expect.

use std::{
    fs,
    sync::atomic::{AtomicI64, Ordering},
};

use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric},
    metrics::{counter::ConstCounter, gauge::ConstGauge},
};

static ACTIVE_WATCHES: AtomicI64 = AtomicI64::new(0);

/// Represents one active Kubernetes watch. The metric `process_kubernetes_watches` counts the watch
/// until this value is dropped.
#[derive(Debug)]
pub struct ActiveWatch(());

impl ActiveWatch {
    /// Increments `process_kubernetes_watches`. Dropping the returned value decrements the metric.
    pub fn start() -> Self {
        ACTIVE_WATCHES.fetch_add(1, Ordering::Relaxed);
        Self(())
    }
}

impl Drop for ActiveWatch {
    fn drop(&mut self) {
        ACTIVE_WATCHES.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Collects the process metrics, reading `/proc/self` on every scrape.
#[derive(Debug)]
pub(crate) struct ProcessCollector;

/// Number of clock ticks per second (`USER_HZ`). Linux reports CPU times in `/proc` in ticks of a
/// hundredth of a second.
const TICKS_PER_SECOND: f64 = 100.0;

impl Collector for ProcessCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), std::fmt::Error> {
        // If `/proc` is unavailable, omit these metrics instead of failing the scrape.
        if let Some(bytes) = resident_bytes() {
            let help = "Resident memory size in bytes.";
            gauge(&mut encoder, "process_resident_memory_bytes", help, bytes)?;
        }
        if let Some(descriptors) = open_descriptors() {
            gauge(
                &mut encoder,
                "process_open_fds",
                "Number of open file descriptors.",
                descriptors,
            )?;
        }
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            let tasks = runtime.metrics().num_alive_tasks();
            let tasks = i64::try_from(tasks).unwrap_or(i64::MAX);
            gauge(
                &mut encoder,
                "process_tasks",
                "Number of live async tasks.",
                tasks,
            )?;
        }
        let help = "Number of active Kubernetes API watches.";
        let name = "process_kubernetes_watches";
        gauge(
            &mut encoder,
            name,
            help,
            ACTIVE_WATCHES.load(Ordering::Relaxed),
        )?;
        let Some(seconds) = cpu_seconds() else {
            return Ok(());
        };
        let counter = ConstCounter::new(seconds);
        let help = "Total user and system CPU time spent in seconds.";
        let name = "process_cpu_seconds";
        counter.encode(encoder.encode_descriptor(name, help, None, counter.metric_type())?)
    }
}

fn gauge(
    encoder: &mut DescriptorEncoder<'_>,
    name: &str,
    help: &str,
    value: i64,
) -> Result<(), std::fmt::Error> {
    let gauge = ConstGauge::new(value);
    gauge.encode(encoder.encode_descriptor(name, help, None, gauge.metric_type())?)
}

/// Returns the resident memory of this process, in bytes.
pub(crate) fn resident_bytes() -> Option<i64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:"))?;
    line.trim()
        .strip_suffix("kB")?
        .trim()
        .parse::<i64>()
        .ok()
        .map(|kib| kib * 1024)
}

fn open_descriptors() -> Option<i64> {
    i64::try_from(fs::read_dir("/proc/self/fd").ok()?.count()).ok()
}

fn cpu_seconds() -> Option<f64> {
    let stat = fs::read_to_string("/proc/self/stat").ok()?;
    // The program name is in parentheses and may contain spaces, so count the fields after it.
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    let ticks = |index: usize| fields.get(index)?.parse::<f64>().ok();
    Some((ticks(11)? + ticks(12)?) / TICKS_PER_SECOND)
}

#[cfg(test)]
mod tests {
    #[test]
    fn reads_metrics_of_this_process() {
        assert!(super::resident_bytes().unwrap() > 100_000);
        assert!(super::open_descriptors().unwrap() > 2);
        assert!(super::cpu_seconds().unwrap() >= 0.0);
    }
}
