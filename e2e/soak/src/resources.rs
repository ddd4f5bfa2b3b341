//! The resources whose usage the soak test tracks, and how much each may grow.

use crate::trend::{Tolerance, Trend};

/// etcd keeps five files of 64 MB with the chart's `etcdMaxWals`, and preallocates the next one.
/// It deletes old files every 30 seconds, so a seventh can exist for that long.
const MAX_WAL_MIB: f64 = 7.0 * 64e6 / 1_048_576.0;

/// A resource of a control plane pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Resource {
    /// Anonymous memory of all processes, in MiB. Unlike program code, the kernel cannot reclaim it.
    Memory,
    /// Open file descriptors of all processes.
    Files,
    /// Tasks of the service's asynchronous runtime.
    Tasks,
    /// Time series on the metrics endpoint.
    Series,
    /// Watches that are open at the API server.
    Watches,
    /// Space on the writable volumes without the write-ahead log, in MiB.
    Disk,
    /// Space of etcd's write-ahead log, in MiB.
    WriteAheadLog,
}

// === impl Resource ===

impl Resource {
    pub(crate) const ALL: [Self; 7] = [
        Self::Memory,
        Self::Files,
        Self::Tasks,
        Self::Series,
        Self::Watches,
        Self::Disk,
        Self::WriteAheadLog,
    ];

    pub(crate) fn title(self) -> &'static str {
        match self {
            Self::Memory => "Anonymous memory (MiB)",
            Self::Files => "Open files",
            Self::Tasks => "Tasks",
            Self::Series => "Metric series",
            Self::Watches => "API server watches",
            Self::Disk => "Disk, without the log (MiB)",
            Self::WriteAheadLog => "Write-ahead log (MiB)",
        }
    }

    /// Returns true if the usage has not leveled off.
    pub(crate) fn leaks(self, trend: &Trend) -> bool {
        let (relative, absolute) = match self {
            Self::Memory | Self::Disk => (0.1, 1.0),
            Self::Files | Self::Tasks | Self::Series => (0.1, 10.0),
            Self::Watches => (0.0, 0.0),
            // The log grows in steps, and can take longer than the test to reach its limit.
            Self::WriteAheadLog => return trend.peak() > MAX_WAL_MIB,
        };
        trend.grows(Tolerance { relative, absolute })
    }
}
