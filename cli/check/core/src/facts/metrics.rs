//! The metrics of a control plane pod, reduced to the values that checks use.

use jiff::{SignedDuration, Timestamp};
use trilby_diagnostics::prometheus::series;

use crate::PodFacts;

/// How often the number of rejected certificate requests is sampled. A rejection counts as recent
/// for one to two sampling intervals.
const WINDOW: SignedDuration = SignedDuration::from_mins(10);

#[derive(Debug)]
pub(crate) struct Metrics {
    /// Resident memory in MiB.
    pub(crate) memory: i64,
    /// The size (in KiB) and the namespace of the largest actor table. Set only for placement.
    pub(crate) largest_table: Option<(i64, String)>,
    /// Number of certificate requests rejected since the process started. Nonzero only for sentry.
    rejections: i64,
    /// Two earlier samples of the rejection count with their times, oldest first.
    baselines: [(Timestamp, i64); 2],
}

impl Metrics {
    /// Parses the first metrics scrape of a pod. Rejected certificate requests are counted from the
    /// start of the container.
    pub(super) fn first(text: &str, pod: &PodFacts) -> Self {
        let mut starts = pod
            .containers
            .iter()
            .filter_map(|container| container.running_since);
        Self::read(text, [(starts.next().unwrap_or_default(), 0); 2])
    }

    /// Parses a later metrics scrape of the same pod. Saves a new sample of the rejection count if
    /// the last sample is older than `WINDOW`.
    pub(super) fn next(&self, text: &str, at: Timestamp) -> Self {
        let [_, newer] = self.baselines;
        if at.duration_since(newer.0) > WINDOW {
            Self::read(text, [newer, (at, self.rejections)])
        } else {
            Self::read(text, self.baselines)
        }
    }

    fn read(text: &str, baselines: [(Timestamp, i64); 2]) -> Self {
        let sum = |name| series(text, name).fold(0, |sum, (_, value)| value.saturating_add(sum));
        let tables = series(text, "dapr_placement_table_size_bytes");
        let tables =
            tables.filter_map(|(labels, size)| Some((size, *labels.get("host_namespace")?)));
        Self {
            memory: sum("process_resident_memory_bytes") >> 20,
            largest_table: tables
                .max()
                .map(|(size, namespace)| (size >> 10, namespace.to_owned())),
            rejections: sum("dapr_sentry_cert_sign_failure_total"),
            baselines,
        }
    }

    /// Returns the number of certificate requests that sentry rejected recently, and the start time
    /// of the counting period.
    pub(crate) fn recent_rejections(&self) -> (i64, Timestamp) {
        let [(since, before), _] = self.baselines;
        (self.rejections.saturating_sub(before), since)
    }
}
