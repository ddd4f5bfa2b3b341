//! Parses the metrics of one sidecar, and compares two readings.

use jiff::Timestamp;
use trilby_diagnostics::prometheus::samples;

use crate::Point;
use crate::counters::Counters;
use crate::metrics::Labels;

pub(crate) const CPU: &str = "process_cpu_seconds_total";
pub(crate) const MEMORY: &str = "process_resident_memory_bytes";
const START_TIME: &str = "process_start_time_seconds";

const RESET: &str = "the sidecar restarted, or its counters were reset";
const IMPLAUSIBLE: &str = "the metrics contain impossible values";
/// Highest plausible CPU usage of a sidecar, in cores.
const MAX_CPU: f64 = 1024.0;
/// Highest plausible value of a sample. Above it, an `f64` cannot count single calls.
const MAX_VALUE: f64 = 9e15;

/// The cumulative metrics of a sidecar at one time.
#[derive(Debug, Default)]
pub(crate) struct Reading {
    time: Timestamp,
    counters: Counters,
    cpu_seconds: f64,
    memory: f64,
    /// Start time of the process, in Unix seconds.
    started: f64,
}

impl Reading {
    /// Parses metrics in the Prometheus text format. Returns the cause if they are not usable.
    pub(crate) fn parse(text: &str, time: Timestamp, max_peers: usize) -> Result<Self, String> {
        let mut reading = Self {
            time,
            ..Self::default()
        };
        let mut is_daprd = false;
        for (name, labels, value) in text.lines().filter(|line| is_used(line)).flat_map(samples) {
            is_daprd |= name.starts_with("dapr_");
            // Only a series that a figure uses can invalidate the reading. For example, daprd adds
            // -1 to its sums of bytes for each response without a `Content-Length` header.
            let Some(figure) = reading.figure_mut(name, &labels) else {
                continue;
            };
            if !(0.0..MAX_VALUE).contains(&value) {
                return Err(IMPLAUSIBLE.to_owned());
            }
            *figure += value;
            if reading.counters.peers() > max_peers {
                return Err(format!("the metrics name more than {max_peers} peers"));
            }
        }
        reading.counters.shrink_to_fit();
        let other = || "the response contains no Dapr metrics".to_owned();
        is_daprd.then_some(reading).ok_or_else(other)
    }

    /// Returns the figure that a series adds to, or `None` if no figure uses the series.
    fn figure_mut(&mut self, name: &str, labels: &Labels<'_>) -> Option<&mut f64> {
        match name {
            CPU => Some(&mut self.cpu_seconds),
            MEMORY => Some(&mut self.memory),
            START_TIME => Some(&mut self.started),
            _ => self.counters.counter_mut(name, labels),
        }
    }

    /// Returns the totals and the rates by peer since `earlier`, or the cause of a gap.
    pub(crate) fn since(&self, earlier: &Self) -> Result<(Point, Counters), String> {
        let seconds = self.time.duration_since(earlier.time).as_secs_f64();
        // The reported start time depends on the boot time, which varies with the node's clock.
        let is_same_process = (self.started - earlier.started).abs() < 3.0;
        if !is_same_process || seconds <= 0.0 {
            return Err(RESET.to_owned());
        }
        let rates = self.counters.rates_since(&earlier.counters, seconds);
        let rates = rates.ok_or(RESET)?;
        let mut point = Point {
            cpu: (self.cpu_seconds - earlier.cpu_seconds) / seconds,
            memory: self.memory,
            has_data: true,
            ..Point::default()
        };
        if !rates.is_plausible() || !(0.0..MAX_CPU).contains(&point.cpu) {
            return Err(IMPLAUSIBLE.to_owned());
        }
        rates.add_to(&mut point);
        Ok((point, rates))
    }
}

/// Returns false for lines that need no parsing. Most lines are histogram buckets.
fn is_used(line: &str) -> bool {
    let name = line.split(['{', ' ']).next().unwrap_or_default();
    name.starts_with("dapr_") && !name.ends_with("_bucket")
        || [CPU, MEMORY, START_TIME].contains(&name)
}
