//! What the processes of the control plane tell of themselves.

use std::{
    collections::BTreeMap,
    fmt::Write as _,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};

use super::trend::{Tolerance, Trend};
use crate::{CONTROL_PLANE, Kube};

/// Metric, heading, unit, and by how much it may differ.
const FIGURES: [(&str, &str, f64, Tolerance); 4] = [
    (
        "process_resident_memory_bytes",
        "MiB",
        1_048_576.0,
        tolerance(0.1, 1.0),
    ),
    ("process_open_fds", "files", 1.0, tolerance(0.1, 10.0)),
    ("process_tasks", "tasks", 1.0, tolerance(0.1, 10.0)),
    // A replica that begins to lead has one more.
    (
        "process_kubernetes_watches",
        "watches",
        1.0,
        tolerance(0.0, 1.0),
    ),
];
const CPU: &str = "process_cpu_seconds_total";
/// CPU seconds a second of a service that nobody needs.
const AT_REST: f64 = 0.02;
/// A pod that lived for less tells no trend.
const YOUNG: f64 = 0.5;

const fn tolerance(share: f64, absolute: f64) -> Tolerance {
    Tolerance { share, absolute }
}

/// The figures of each pod.
#[derive(Debug)]
pub(super) struct Samples {
    begun: Instant,
    pods: BTreeMap<String, Pod>,
}

#[derive(Debug, Default)]
struct Pod {
    figures: [Trend; FIGURES.len()],
    lived: Duration,
    /// CPU seconds, and when they were read last.
    cpu: (f64, Duration),
    /// CPU seconds a second between the last two samples.
    load: f64,
}

// === impl Samples ===

impl Samples {
    pub(super) fn new() -> Self {
        Self {
            begun: Instant::now(),
            pods: BTreeMap::new(),
        }
    }

    /// Asks each pod that is there. One that goes meanwhile is left out.
    pub(super) fn take(&mut self, kube: &Kube) -> Result<()> {
        let pods = kube.control_plane().json(&["get", "pods"])?;
        let pods = pods["items"].as_array().into_iter().flatten();
        for name in pods.filter_map(|pod| pod["metadata"]["name"].as_str()) {
            let uri = format!("/api/v1/namespaces/{CONTROL_PLANE}/pods/{name}:9090/proxy/metrics");
            if let Ok(metrics) = kube.request(&uri, None) {
                self.add(name, &metrics)
                    .with_context(|| format!("read the metrics of {name}"))?;
            }
        }
        Ok(())
    }

    fn add(&mut self, name: &str, metrics: &str) -> Result<()> {
        let at = self.begun.elapsed();
        let pod = self.pods.entry(name.to_owned()).or_default();
        for ((metric, _, unit, _), trend) in FIGURES.iter().zip(&mut pod.figures) {
            trend.add(at, value(metrics, metric)? / unit);
        }
        let cpu = value(metrics, CPU)?;
        let (before, since) = pod.cpu;
        if since > Duration::ZERO {
            let passed = at.saturating_sub(since);
            pod.load = (cpu - before) / passed.as_secs_f64().max(1e-3);
            pod.lived += passed;
        }
        pod.cpu = (cpu, at);
        Ok(())
    }

    /// Those that were there nearly all the time.
    fn steady(&self) -> impl Iterator<Item = (&String, &Pod)> {
        let enough = self.begun.elapsed().mul_f64(YOUNG);
        self.pods.iter().filter(move |(_, pod)| pod.lived >= enough)
    }

    /// A line for each pod: figures at the end, and their rise in an hour.
    pub(super) fn table(&self) -> String {
        let mut table = format!("{:<44}", "pod");
        for (_, heading, ..) in FIGURES {
            let _ = write!(table, "{heading:>9}{:>8}", "/h");
        }
        table.push_str("   CPU at rest\n");
        for (name, pod) in self.steady() {
            let _ = write!(table, "{name:<44}");
            for trend in &pod.figures {
                let (last, slope) = (trend.ends().unwrap_or_default().1, trend.per_hour());
                let _ = write!(table, "{last:>9.1}{:>+8.1}", slope.unwrap_or_default());
            }
            let _ = writeln!(table, "{:>11.1} %", pod.load * 100.0);
        }
        table
    }

    /// What must not be, in words. Ask after a minute of rest.
    pub(super) fn complaints(&self) -> Vec<String> {
        let mut complaints = Vec::new();
        for (name, pod) in self.steady() {
            for ((_, heading, _, tolerance), trend) in FIGURES.iter().zip(&pod.figures) {
                if trend.grows(*tolerance) {
                    complaints.push(format!("{name}: {heading} grow"));
                }
            }
            if pod.load > AT_REST {
                complaints.push(format!(
                    "{name}: {:.0} % of a core at rest",
                    pod.load * 100.0
                ));
            }
        }
        if self.steady().next().is_none() {
            complaints.push("no pod lived long enough to tell a trend".to_owned());
        }
        complaints
    }
}

fn value(metrics: &str, name: &str) -> Result<f64> {
    let mut lines = metrics.lines();
    let found = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    let text = found.with_context(|| format!("there is no {name}"))?;
    text.parse().with_context(|| format!("{name} is {text}"))
}
