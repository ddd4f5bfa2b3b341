//! Recommends the resources of a sidecar from its observed usage.

use jiff::{SignedDuration, Timestamp};

use crate::Point;

/// Minimum number of points on which a recommendation is based.
const MIN_POINTS: usize = 6;
const MIB: f64 = 1024.0 * 1024.0;

/// The observed usage of an app's busiest sidecar, and the resources to give each sidecar.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Sizing {
    /// The time between the first and the last observation.
    pub period: SignedDuration,
    /// The 90th percentile of the CPU usage, in millicores.
    pub cpu: f64,
    /// The highest resident memory, in MiB.
    pub memory: f64,
}

impl Sizing {
    /// Summarizes the usage in `points`. Returns `None` if too few points report usage.
    pub fn of(points: &[(Timestamp, Point)]) -> Option<Self> {
        let known = points.iter().filter(|(_, point)| point.memory > 0.0);
        let mut cpu: Vec<f64> = known.clone().map(|(_, point)| point.cpu).collect();
        if cpu.len() < MIN_POINTS {
            return None;
        }
        cpu.sort_by(f64::total_cmp);
        let first = known.clone().next()?.0;
        let last = known.clone().next_back()?.0;
        Some(Self {
            period: last.duration_since(first),
            cpu: cpu[cpu.len() * 9 / 10] * 1000.0,
            memory: known.map(|(_, point)| point.memory).fold(0.0, f64::max) / MIB,
        })
    }

    /// Returns the recommended annotations as lines of YAML.
    ///
    /// The requests leave a margin of 25 %. The memory limit is twice the peak, because Go's heap
    /// doubles between two garbage collections. A CPU limit is omitted, because it delays calls.
    pub fn annotations(&self) -> String {
        let round_up = |value: f64, step: f64| (value / step).ceil().max(1.0) * step;
        let cpu = round_up(self.cpu * 1.25, 10.0);
        let request = round_up(self.memory * 1.25, 16.0);
        let limit = round_up(self.memory * 2.0, 64.0).max(128.0);
        format!(
            "dapr.io/sidecar-cpu-request: {cpu}m\n\
             dapr.io/sidecar-memory-request: {request}Mi\n\
             dapr.io/sidecar-memory-limit: {limit}Mi\n"
        )
    }
}
