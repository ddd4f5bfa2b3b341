//! The metrics of a pod of the control plane, reduced to what checks look at.

use jiff::{SignedDuration, Timestamp};
use trilby_diagnostics::prometheus::series;

use crate::Pod;

/// Refusals of certificates count for one to two times as long.
const WINDOW: SignedDuration = SignedDuration::from_mins(10);

#[derive(Debug)]
pub(crate) struct Metrics {
    /// Resident memory in MiB.
    pub(crate) memory: i64,
    /// Of placement: the largest actor table in KiB, and its namespace.
    pub(crate) largest_table: Option<(i64, String)>,
    /// Of sentry: requests for a certificate that it has refused since it started.
    refusals: i64,
    /// Two earlier times, the older first, each with that count then.
    baselines: [(Timestamp, i64); 2],
}

impl Metrics {
    /// Of a pod that is asked for the first time: it began with no refusals.
    pub(super) fn first(text: &str, pod: &Pod) -> Self {
        let mut starts = pod.containers.iter().filter_map(|it| it.running_since);
        Self::read(text, [(starts.next().unwrap_or_default(), 0); 2])
    }

    /// Of the same pod at a later time.
    pub(super) fn next(&self, text: &str, at: Timestamp) -> Self {
        let [_, newer] = self.baselines;
        if at.duration_since(newer.0) > WINDOW {
            Self::read(text, [newer, (at, self.refusals)])
        } else {
            Self::read(text, self.baselines)
        }
    }

    fn read(text: &str, baselines: [(Timestamp, i64); 2]) -> Self {
        let sum = |name| series(text, name).fold(0, |sum, it| it.1.saturating_add(sum));
        let tables = series(text, "dapr_placement_table_size_bytes");
        let tables =
            tables.filter_map(|(labels, size)| Some((size, *labels.get("host_namespace")?)));
        Self {
            memory: sum("process_resident_memory_bytes") >> 20,
            largest_table: tables.max().map(|(size, it)| (size >> 10, it.to_owned())),
            refusals: sum("dapr_sentry_cert_sign_failure_total"),
            baselines,
        }
    }

    /// How many certificates sentry has refused lately, and since when.
    pub(crate) fn recent_refusals(&self) -> (i64, Timestamp) {
        let [(since, before), _] = self.baselines;
        (self.refusals.saturating_sub(before), since)
    }
}
