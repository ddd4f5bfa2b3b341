//! Tracks the growth of each scheduler replica's memory and disk usage, and checks that it levels off.
//! A replica's usage includes its etcd.

use std::{fmt, time::Duration};

use anyhow::Result;
use tokio::time::{Instant, interval};
use trilby_test_process::usage;
use trilby_testbed::{Node, Testbed, workload::History};

use crate::check::check;

/// Percentage by which the peak in the last third of a run may exceed the earlier peak. Peaks vary
/// because of garbage collection and compaction. Steady growth adds 50%.
const MAX_LATE_RISE_PERCENT: u64 = 15;
/// Maximum growth of memory or disk usage, in MiB. If a replica exceeds this limit, the attacks
/// stop early to protect the host.
const ABORT_MIB: u64 = 3 * 1024;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);
const SAMPLES_PER_PROGRESS_LINE: usize = 20;

/// The memory and disk usage of one replica, in MiB.
#[derive(Clone, Copy, Debug, Default)]
struct Usage {
    /// The resident set, which includes the mapped pages of etcd's database.
    resident: u64,
    /// The part of the resident set that the kernel cannot reclaim.
    anonymous: u64,
    /// The part of the resident set that belongs to etcd.
    etcd: u64,
    disk: u64,
}

#[derive(Debug)]
struct Replica {
    node: Node,
    baseline: Usage,
    /// The growth at each sample.
    growth: Vec<Usage>,
}

/// The measurements of all replicas.
#[derive(Debug)]
pub(super) struct Growth(Vec<Replica>);

// === impl Growth ===

impl Growth {
    /// Measures the initial memory and disk usage. Later growth is relative to this baseline.
    pub(super) fn baseline(testbed: &Testbed) -> Result<Self> {
        let replicas = Node::SCHEDULERS.into_iter().map(|node| {
            Ok(Replica {
                node,
                baseline: Usage::measure(testbed, node)?,
                growth: Vec::new(),
            })
        });
        replicas.collect::<Result<_>>().map(Self)
    }

    /// Samples the usage for `duration`, or until a replica grows by more than [`ABORT_MIB`].
    pub(super) async fn follow(
        &mut self,
        testbed: &Testbed,
        history: &History,
        duration: Duration,
    ) {
        let end = Instant::now() + duration;
        let mut samples = interval(SAMPLE_INTERVAL);
        for sample in (1..).take_while(|_| Instant::now() < end) {
            samples.tick().await;
            let largest = self.sample(testbed);
            if sample % SAMPLES_PER_PROGRESS_LINE == 0 {
                let recent =
                    |replica: &Replica| peak(&replica.growth[sample - SAMPLES_PER_PROGRESS_LINE..]);
                print_progress(
                    peak(&self.0.iter().map(recent).collect::<Vec<_>>()),
                    history,
                );
            }
            if largest.resident.max(largest.disk) > ABORT_MIB {
                println!("stopping early: a replica grew by more than {ABORT_MIB} MiB");
                return;
            }
        }
    }

    /// Returns the largest current growth among the replicas.
    fn sample(&mut self, testbed: &Testbed) -> Usage {
        let mut largest = Usage::default();
        for replica in &mut self.0 {
            // A process cannot be measured while it restarts.
            let usage = Usage::measure(testbed, replica.node).unwrap_or_default();
            let growth = usage.combine(replica.baseline, u64::saturating_sub);
            replica.growth.push(growth);
            largest = largest.combine(growth, u64::max);
        }
        largest
    }

    /// Returns a message for each replica and resource whose usage did not level off.
    pub(super) fn failures(&self) -> Vec<String> {
        let mut failures = Vec::new();
        for Replica { node, growth, .. } in &self.0 {
            let rises = still_growing(growth);
            failures.extend(rises.map(|rise| format!("{node} did not level off: its {rise}")));
        }
        failures
    }
}

/// Formats the peaks as a Markdown table.
impl fmt::Display for Growth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "| Replica | Peak growth |\n|---|---|")?;
        for replica in &self.0 {
            let node = replica.node;
            writeln!(f, "| {node} | {} |", peak(&replica.growth))?;
        }
        Ok(())
    }
}

// === impl Usage ===

impl Usage {
    fn measure(testbed: &Testbed, node: Node) -> Result<Self> {
        let memory = usage::memory(testbed.member(node)?.pid()?)?;
        let etcd = usage::memory(testbed.etcd_pid(node)?)?;
        Ok(Self {
            resident: memory.resident >> 10,
            anonymous: memory.anonymous >> 10,
            etcd: etcd.resident >> 10,
            disk: usage::disk(&testbed.volume(node)) >> 20,
        })
    }

    fn combine(self, other: Self, combine: fn(u64, u64) -> u64) -> Self {
        Self {
            resident: combine(self.resident, other.resident),
            anonymous: combine(self.anonymous, other.anonymous),
            etcd: combine(self.etcd, other.etcd),
            disk: combine(self.disk, other.disk),
        }
    }
}

impl fmt::Display for Usage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "memory +{} MiB (anonymous +{}, etcd +{}), disk +{} MiB",
            self.resident, self.anonymous, self.etcd, self.disk
        )
    }
}

fn peak(samples: &[Usage]) -> Usage {
    let larger = |peak: Usage, sample: &Usage| peak.combine(*sample, u64::max);
    samples.iter().fold(Usage::default(), larger)
}

/// Returns a description of each resource whose usage was still growing at the end of `samples`.
fn still_growing(samples: &[Usage]) -> impl Iterator<Item = String> {
    let (earlier, last) = samples.split_at(samples.len() * 2 / 3);
    let earlier = peak(earlier);
    let last = peak(last);
    [
        ("memory", earlier.resident, last.resident),
        ("disk", earlier.disk, last.disk),
    ]
    .into_iter()
    .filter(|(_, earlier, last)| {
        last * 100 > earlier * (100 + MAX_LATE_RISE_PERCENT) || *last > ABORT_MIB
    })
    .map(|(resource, earlier, last)| format!("{resource} rose from +{earlier} MiB to +{last} MiB"))
}

fn print_progress(largest: Usage, history: &History) {
    let lateness = history.read(check).repeating_lateness;
    let seconds = history.now().as_secs_f64();
    println!("{seconds:7.1} s  {largest}, worst lateness so far {lateness:.2?}");
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rises(resident: impl Fn(u64) -> u64) -> usize {
        let sample = |time| Usage {
            resident: resident(time),
            ..Usage::default()
        };
        still_growing(&(0..600).map(sample).collect::<Vec<_>>()).count()
    }

    #[test]
    fn a_sawtooth_levels_off_but_a_slope_does_not() {
        assert_eq!(rises(|time| time.min(100) * 4 + time % 50), 0);
        assert_eq!(rises(|time| time.min(100) * 4 + time), 1);
    }
}
