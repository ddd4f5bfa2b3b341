//! Tracks how much each scheduler replica's memory and disk usage grows at its peak. A replica's
//! usage includes its etcd.

use std::{fmt, fs, os::unix::fs::MetadataExt, path::Path, time::Duration};

use anyhow::Result;
use tokio::time::{Instant, interval};
use trilby_cluster::usage;
use trilby_testbed::{Node, Testbed};

use crate::{check::check, history::History};

const MAX_MEMORY_MIB: u64 = 400;
const MAX_DISK_MIB: u64 = 1024;
/// Maximum growth of memory or disk usage, in MiB. If a replica exceeds this limit, the attacks
/// stop early to protect the host.
const ABORT_MIB: u64 = 3 * 1024;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);
const SAMPLES_PER_PROGRESS_LINE: u32 = 20;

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
    peak_growth: Usage,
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
                peak_growth: Usage::default(),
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
                print_progress(largest, history);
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
            replica.peak_growth = replica.peak_growth.combine(growth, u64::max);
            largest = largest.combine(growth, u64::max);
        }
        largest
    }

    /// Returns a message for each memory or disk limit that a replica reached.
    pub(super) fn failures(&self) -> Vec<String> {
        let mut failures = Vec::new();
        for replica in &self.0 {
            let node = replica.node;
            let peak = replica.peak_growth;
            for (resource, growth, limit) in [
                ("memory", peak.resident, MAX_MEMORY_MIB),
                ("disk", peak.disk, MAX_DISK_MIB),
            ] {
                failures.extend((growth >= limit).then(|| {
                    format!("{node} grew by {growth} MiB of {resource}; the limit is {limit} MiB")
                }));
            }
        }
        failures
    }
}

impl fmt::Display for Growth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for replica in &self.0 {
            let node = replica.node;
            let peak = replica.peak_growth;
            writeln!(f, "{node} peak growth: {peak}")?;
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
            disk: allocated_bytes(&testbed.volume(node)) >> 20,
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

fn print_progress(largest: Usage, history: &History) {
    let lateness = history.read(check).repeating_lateness;
    let seconds = history.now().as_secs_f64();
    println!("{seconds:7.1} s  {largest}, worst lateness so far {lateness:.2?}");
}

/// Returns the disk space allocated under `path`, in bytes. Skips files that etcd removes while the
/// directory is being scanned.
fn allocated_bytes(path: &Path) -> u64 {
    let own = fs::metadata(path).map_or(0, |metadata| metadata.blocks() * 512);
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    own + entries
        .map(|entry| allocated_bytes(&entry.path()))
        .sum::<u64>()
}
