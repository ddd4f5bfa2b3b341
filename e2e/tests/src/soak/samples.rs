//! Samples the process metrics of the control plane's pods.

use std::{
    collections::BTreeMap,
    fmt::Write as _,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use trilby_test_process::trend::{Tolerance, Trend};

use crate::{CONTROL_PLANE, Kube};

/// The metrics to track: name, column heading, divisor for display, and allowed growth.
const METRICS: [(&str, &str, f64, Tolerance); 4] = [
    (
        "process_resident_memory_bytes",
        "MiB",
        1_048_576.0,
        tolerance(0.1, 1.0),
    ),
    ("process_open_fds", "files", 1.0, tolerance(0.1, 10.0)),
    ("process_tasks", "tasks", 1.0, tolerance(0.1, 10.0)),
    // A replica opens one more watch when it becomes the leader.
    (
        "process_kubernetes_watches",
        "watches",
        1.0,
        tolerance(0.0, 1.0),
    ),
];
const CPU: &str = "process_cpu_seconds_total";
/// Maximum CPU usage of an idle service, in cores.
const MAX_IDLE_CPU: f64 = 0.02;
/// Minimum time that a pod must run for its metric trends to be evaluated. The value is a fraction
/// of the test's duration.
const MIN_LIFETIME_FRACTION: f64 = 0.5;

const fn tolerance(relative: f64, absolute: f64) -> Tolerance {
    Tolerance { relative, absolute }
}

/// The collected samples, by pod name.
#[derive(Debug)]
pub(super) struct Samples {
    started: Instant,
    pods: BTreeMap<String, Pod>,
}

#[derive(Debug, Default)]
struct Pod {
    trends: [Trend; METRICS.len()],
    lifetime: Duration,
    /// Total CPU seconds at the last sample, and the time of that sample.
    cpu: (f64, Duration),
    /// CPU usage between the last two samples, in cores.
    load: f64,
}

// === impl Samples ===

impl Samples {
    pub(super) fn new() -> Self {
        Self {
            started: Instant::now(),
            pods: BTreeMap::new(),
        }
    }

    /// Scrapes every pod of the control plane. Skips pods that do not respond, such as deleted
    /// ones.
    pub(super) fn take(&mut self, kube: &Kube) -> Result<()> {
        let pods = kube.control_plane().json(&["get", "pods"])?;
        let pods = pods["items"].as_array().into_iter().flatten();
        for name in pods.filter_map(|pod| pod["metadata"]["name"].as_str()) {
            let uri = format!("/api/v1/namespaces/{CONTROL_PLANE}/pods/{name}:9090/proxy/metrics");
            if let Ok(metrics) = kube.request(&uri, None) {
                self.add(name, &metrics)
                    .with_context(|| format!("failed to parse the metrics of {name}"))?;
            }
        }
        Ok(())
    }

    fn add(&mut self, name: &str, metrics: &str) -> Result<()> {
        let at = self.started.elapsed();
        let pod = self.pods.entry(name.to_owned()).or_default();
        for ((metric, _, unit, _), trend) in METRICS.iter().zip(&mut pod.trends) {
            trend.add(at, value(metrics, metric)? / unit);
        }
        let cpu = value(metrics, CPU)?;
        let (before, since) = pod.cpu;
        if since > Duration::ZERO {
            let passed = at.saturating_sub(since);
            pod.load = (cpu - before) / passed.as_secs_f64().max(1e-3);
            pod.lifetime += passed;
        }
        pod.cpu = (cpu, at);
        Ok(())
    }

    /// Returns the pods that ran long enough for their trends to be evaluated.
    fn long_lived(&self) -> impl Iterator<Item = (&String, &Pod)> {
        let enough = self.started.elapsed().mul_f64(MIN_LIFETIME_FRACTION);
        self.pods
            .iter()
            .filter(move |(_, pod)| pod.lifetime >= enough)
    }

    /// Returns a table with one row per pod: the final value of each metric and its growth per
    /// hour.
    pub(super) fn table(&self) -> String {
        let mut table = format!("{:<44}", "pod");
        for (_, heading, ..) in METRICS {
            let _ = write!(table, "{heading:>9}{:>8}", "/h");
        }
        table.push_str("   CPU at idle\n");
        for (name, pod) in self.long_lived() {
            let _ = write!(table, "{name:<44}");
            for trend in &pod.trends {
                let last = trend.medians().unwrap_or_default().1;
                let slope = trend.per_hour();
                let _ = write!(table, "{last:>9.1}{:>+8.1}", slope.unwrap_or_default());
            }
            let _ = writeln!(table, "{:>11.1} %", pod.load * 100.0);
        }
        table
    }

    /// Returns a message for each leak or busy loop. Call this method after the services have been
    /// idle for a minute.
    pub(super) fn problems(&self) -> Vec<String> {
        let mut problems = Vec::new();
        for (name, pod) in self.long_lived() {
            for ((_, heading, _, tolerance), trend) in METRICS.iter().zip(&pod.trends) {
                if trend.grows(*tolerance) {
                    problems.push(format!("{name}: usage keeps growing ({heading})"));
                }
            }
            if pod.load > MAX_IDLE_CPU {
                problems.push(format!(
                    "{name}: uses {:.0} % of a core while idle",
                    pod.load * 100.0
                ));
            }
        }
        if self.long_lived().next().is_none() {
            problems.push("no pod ran long enough to show a trend".to_owned());
        }
        problems
    }
}

fn value(metrics: &str, name: &str) -> Result<f64> {
    let mut lines = metrics.lines();
    let found = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    let text = found.with_context(|| format!("metric {name} is missing"))?;
    text.parse()
        .with_context(|| format!("metric {name} has the invalid value {text}"))
}
