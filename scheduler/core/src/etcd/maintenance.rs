//! Decides when to compact and defragment etcd, and when etcd is too full for new jobs.
//!
//! etcd's own compactor counts revisions and runs only every five minutes. A few thousand large
//! writes can fill a disk in that time. This module therefore counts bytes instead of revisions.

use crate::Priority;

const MIB: u64 = 1024 * 1024;
/// Minimum growth of the used space that triggers a compaction, in bytes.
const MIN_COMPACTION_BYTES: u64 = 16 * MIB;
/// Minimum number of reclaimable bytes that triggers a defragmentation, unless the etcd member is
/// nearly full. Defragmentation pauses the member.
const MIN_DEFRAGMENTATION_BYTES: u64 = 256 * MIB;
/// The space that etcd's write-ahead log needs on the volume, in bytes.
const LOG_BYTES: u64 = 512 * MIB;
/// The size by which the database file can exceed the quota before etcd raises its alarm, in bytes.
///
/// A commit copies each leaf of the B+ tree that it changes, and a leaf holds up to four jobs of
/// 4 MiB. Without room for three such copies, a few large jobs raise the alarm in a small store.
pub const HEADROOM_BYTES: u64 = 48 * MIB;

/// One measurement of the local etcd member.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sample {
    /// The current revision.
    pub revision: i64,
    /// The size of the database file, in bytes.
    pub file_size: u64,
    /// The bytes of the file that hold live data or history.
    pub used: u64,
    /// Whether any member has raised etcd's `NOSPACE` alarm.
    pub has_alarm: bool,
}

/// The space available to one etcd member, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The configured size of the store. etcd raises its alarm [`HEADROOM_BYTES`] above it.
    pub quota: u64,
    /// The size of the volume that holds the data.
    pub volume: u64,
}

/// The maintenance to perform after a [`Sample`]. The steps run in the order of the fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The revision up to which to discard the history.
    pub compact: Option<i64>,
    /// Whether to rewrite the database file without its free pages.
    pub defragment: bool,
    /// Whether to disarm the `NOSPACE` alarm, which etcd never does by itself.
    pub disarm: bool,
}

/// Decides on maintenance from a series of samples.
#[derive(Debug, Default)]
pub struct Planner {
    /// The revision of the previous sample. Compaction stops at this revision, so that a slightly
    /// lagging watch is not canceled.
    previous_revision: i64,
    compacted_revision: i64,
    /// The lowest used space since the last compaction or the first sample. A replica that has just
    /// started does not compact, because a compaction would slow down the loading of its jobs.
    baseline: Option<u64>,
}

/// Estimates etcd's used space between two samples. A sample does not always include the latest
/// writes.
#[derive(Debug, Default)]
pub struct Estimate {
    /// Two estimates of the used space, one for each of the last two samples. Each estimate is the
    /// sample plus the bytes accepted since then. The newer sample can miss the writes made just
    /// before it was taken. The older estimate includes those writes.
    estimates: [u64; 2],
    measured: u64,
}

// === impl Limits ===

impl Limits {
    /// Returns the used space at which jobs of this priority are rejected, in bytes.
    ///
    /// The soft limits keep etcd from filling its volume, and from raising its `NOSPACE` alarm.
    /// During that alarm etcd accepts only deletes, so recurring jobs stop and no replica can start.
    pub fn soft_limit(self, priority: Priority) -> u64 {
        let percent = match priority {
            Priority::NewWork => 80,
            Priority::WorkflowStep => 85,
            Priority::WorkflowEvent => 90,
        };
        self.space() / 100 * percent
    }

    /// Returns the size that the database can reach, in bytes.
    pub fn space(self) -> u64 {
        self.quota.min(self.database_space())
    }

    /// Returns true if the etcd member is too full to accept new work.
    pub fn is_full(self, sample: Sample) -> bool {
        sample.has_alarm || sample.used >= self.soft_limit(Priority::NewWork)
    }

    /// Returns the part of the volume that the write-ahead log leaves to the database.
    fn database_space(self) -> u64 {
        self.volume - LOG_BYTES.min(self.volume / 2)
    }

    fn is_near_alarm(self, file_size: u64) -> bool {
        file_size > self.quota.saturating_add(HEADROOM_BYTES) / 10 * 9
    }
}

// === impl Planner ===

impl Planner {
    /// Returns the maintenance that is due.
    pub fn plan(&mut self, sample: Sample, limits: Limits) -> Plan {
        let defragment = needs_defragmentation(sample, limits);
        // The next write can grow a defragmented file again, so disarm the alarm before that write.
        let file_size = if defragment {
            sample.used
        } else {
            sample.file_size
        };
        Plan {
            compact: self.compaction(sample, limits),
            defragment,
            disarm: sample.has_alarm && !limits.is_near_alarm(file_size),
        }
    }

    fn compaction(&mut self, sample: Sample, limits: Limits) -> Option<i64> {
        let revision = std::mem::replace(&mut self.previous_revision, sample.revision);
        let baseline = self.baseline.unwrap_or(u64::MAX).min(sample.used);
        self.baseline = Some(baseline);
        // A compaction scans all live keys, so a larger store is compacted less often.
        let threshold = MIN_COMPACTION_BYTES.max(baseline / 8);
        let has_grown =
            sample.used - baseline >= threshold.min(limits.soft_limit(Priority::NewWork) / 8);
        let has_new_history = has_grown && revision > self.compacted_revision;
        // etcd counts compacted pages as free only after its next commit. A repeated compaction
        // forces that commit, even during an alarm.
        let needs_space = limits.is_full(sample) && revision > 0;
        if !(has_new_history || needs_space) {
            return None;
        }
        self.compacted_revision = revision;
        self.baseline = Some(sample.used);
        Some(revision)
    }
}

fn needs_defragmentation(sample: Sample, limits: Limits) -> bool {
    let free = sample.file_size.saturating_sub(sample.used);
    let is_mostly_free = free >= MIN_DEFRAGMENTATION_BYTES.max(sample.used);
    // etcd raises the alarm by the size of the file, even if the file has free pages.
    let avoids_alarm = limits.is_near_alarm(sample.file_size)
        && !limits.is_near_alarm(sample.used)
        && free >= limits.quota / 20;
    // etcd writes a copy of the live data before it removes the old file.
    let has_room_for_copy = sample.file_size + sample.used <= limits.database_space();
    has_room_for_copy && (is_mostly_free || avoids_alarm)
}

// === impl Estimate ===

impl Estimate {
    /// Returns the estimated used space, in bytes.
    pub fn used(&self) -> u64 {
        self.estimates[0].max(self.estimates[1])
    }

    /// Records that a write of `bytes` was admitted.
    pub fn admit(&mut self, bytes: u64) {
        self.estimates = self.estimates.map(|used| used.saturating_add(bytes));
    }

    /// Records a new sample of the used space.
    pub fn measure(&mut self, used: u64) {
        let has_shrunk = used < self.measured;
        let older = if has_shrunk { used } else { self.estimates[1] };
        self.estimates = [older, used];
        self.measured = used;
    }
}

/// Returns the used space at which a restore stops, given the size that the store can reach. The limit
/// is below every [`Limits::soft_limit`], so that apps can still create jobs after that.
pub fn restore_limit(space: u64) -> u64 {
    space / 100 * 70
}

/// Returns the number of empty Raft log entries to append after a write of `bytes`, so that the
/// entries hold at most `bytes_per_entry` on average.
///
/// etcd keeps the latest 5,000 entries and all entries since its last snapshot, regardless of their
/// size. These entries use both memory and space in the write-ahead log. The empty entries turn
/// etcd's limit on the number of entries into a limit on bytes.
pub fn padding(bytes: usize, bytes_per_entry: usize) -> usize {
    bytes.saturating_sub(1) / bytes_per_entry
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    /// The limits of an etcd that raises its alarm at 1,000 MiB.
    const LIMITS: Limits = Limits {
        quota: 1000 * MIB - HEADROOM_BYTES,
        volume: u64::MAX,
    };

    fn sample(revision: i64, file_mib: u64, used_mib: u64, has_alarm: bool) -> Sample {
        Sample {
            revision,
            file_size: file_mib * MIB,
            used: used_mib * MIB,
            has_alarm,
        }
    }

    #[test]
    fn compacts_by_bytes_and_stays_one_sample_behind() {
        let mut planner = Planner::default();
        let mut compact = |revision, used| {
            let plan = planner.plan(sample(revision, used, used, false), LIMITS);
            plan.compact
        };
        assert_eq!(compact(1, 0), None);
        assert_eq!(compact(100_000, 15), None, "many small revisions");
        assert_eq!(compact(100_001, 19), Some(100_000));
        assert_eq!(compact(100_002, 8), None);
        assert_eq!(compact(100_010, 24), Some(100_002));
    }

    #[test]
    fn a_large_store_is_not_compacted_because_its_replica_has_started() {
        let mut planner = Planner::default();
        for revision in [100, 101] {
            let plan = planner.plan(sample(revision, 500, 500, false), LIMITS);
            assert_eq!(plan.compact, None);
        }
    }

    #[test]
    fn a_store_with_an_alarm_recovers_after_deletes() {
        let mut planner = Planner::default();
        let mut plan = |sample| {
            let plan = planner.plan(sample, LIMITS);
            (plan.compact, plan.defragment, plan.disarm)
        };
        assert_eq!(plan(sample(7, 1000, 1000, true)), (None, false, false));
        assert_eq!(plan(sample(8, 1000, 1000, true)), (Some(7), false, false));
        assert_eq!(plan(sample(8, 1000, 1000, true)), (Some(8), false, false));
        assert_eq!(plan(sample(8, 1000, 790, true)), (Some(8), true, true));
        assert_eq!(plan(sample(8, 790, 790, true)), (Some(8), false, true));
        assert_eq!(plan(sample(8, 790, 700, false)), (None, false, false));
    }

    #[rstest]
    #[case::small_gain(200, 1, false)]
    #[case::mostly_free(600, 300, true)]
    #[case::mostly_used(800, 500, false)]
    #[case::near_the_alarm(901, 700, true)]
    #[case::full(1000, 950, false)]
    fn defragments_only_when_it_helps(#[case] file: u64, #[case] used: u64, #[case] due: bool) {
        let sample = sample(1, file, used, false);
        assert_eq!(needs_defragmentation(sample, LIMITS), due);
    }

    #[test]
    fn the_volume_limits_a_store_without_a_quota() {
        let limits = Limits {
            quota: u64::MAX,
            volume: LOG_BYTES + 1000 * MIB,
        };
        assert_eq!(limits.soft_limit(Priority::NewWork), 800 * MIB);
        assert_eq!(limits.soft_limit(Priority::WorkflowEvent), 900 * MIB);
    }

    #[test]
    fn does_not_defragment_if_the_copy_would_fill_the_volume() {
        let limits = Limits {
            quota: u64::MAX,
            volume: LOG_BYTES + 1000 * MIB,
        };
        assert!(!needs_defragmentation(sample(1, 800, 300, false), limits));
        assert!(needs_defragmentation(sample(1, 800, 200, false), limits));
    }

    #[test]
    fn the_estimate_includes_writes_that_a_sample_missed() {
        let mut estimate = Estimate::default();
        estimate.admit(100);
        estimate.measure(60);
        assert_eq!(estimate.used(), 100);
        estimate.measure(100);
        assert_eq!(estimate.used(), 100, "nothing is counted twice");
        estimate.measure(10);
        assert_eq!(estimate.used(), 10, "freed space counts immediately");
    }
}
