//! Process metrics, under the standard names that dashboards expect.

use std::{
    fs,
    str::FromStr,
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
const TICKS_PER_SECOND: u8 = 100;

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
        if let Some(seconds) = start_time_seconds() {
            let help = "Start time of the process since the Unix epoch in seconds.";
            gauge(&mut encoder, "process_start_time_seconds", help, seconds)?;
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

/// Returns a field of `/proc/self/stat`. `number` is the field's number in `proc_pid_stat(5)`, and
/// must be at least 3.
fn stat_field<T: FromStr>(stat: &str, number: usize) -> Option<T> {
    // The program name is in parentheses and may contain spaces, so count the fields after it.
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
    fields.nth(number - 3)?.parse().ok()
}

fn cpu_seconds() -> Option<f64> {
    let stat = fs::read_to_string("/proc/self/stat").ok()?;
    let ticks = stat_field::<f64>(&stat, 14)? + stat_field::<f64>(&stat, 15)?;
    Some(ticks / f64::from(TICKS_PER_SECOND))
}

/// Returns the start time of this process, in whole seconds since the Unix epoch.
fn start_time_seconds() -> Option<i64> {
    let system = fs::read_to_string("/proc/stat").ok()?;
    let boot_time = system
        .lines()
        .find_map(|line| line.strip_prefix("btime "))?;
    let boot_time: i64 = boot_time.trim().parse().ok()?;
    let stat = fs::read_to_string("/proc/self/stat").ok()?;
    let ticks_since_boot: i64 = stat_field(&stat, 22)?;
    Some(boot_time + ticks_since_boot / i64::from(TICKS_PER_SECOND))
}

#[cfg(test)]
mod tests {
    #[test]
    fn reads_metrics_of_this_process() {
        assert!(super::resident_bytes().unwrap() > 100_000);
        assert!(super::open_descriptors().unwrap() > 2);
        assert!(super::cpu_seconds().unwrap() >= 0.0);
    }

    #[test]
    fn start_time_is_in_the_recent_past() {
        let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
        let age = i64::try_from(now).unwrap() - super::start_time_seconds().unwrap();
        assert!((0..600).contains(&age), "{age}");
    }
}
