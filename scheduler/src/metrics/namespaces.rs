//! Gauges for the space that each namespace uses. Dapr's scheduler does not have these metrics.

use std::{cmp::Reverse, fmt, sync::Arc};

use parking_lot::Mutex;
use prometheus_client::{collector::Collector, encoding::DescriptorEncoder, metrics::MetricType};
use trilby_scheduler_core::Usage;

/// Maximum number of namespaces that get a series. Without mTLS, clients can invent namespaces.
const MAX_SERIES: usize = 1_000;

/// A collector of the size of the largest namespaces, and of their quota.
#[derive(Debug)]
pub(crate) struct NamespaceUsage {
    pub(crate) usage: Arc<Mutex<Usage>>,
    /// The space quota of each namespace, in bytes.
    pub(crate) quota: u64,
}

// === impl NamespaceUsage ===

impl NamespaceUsage {
    fn largest(&self) -> Vec<(String, u64)> {
        let usage = self.usage.lock();
        let mut namespaces: Vec<_> = usage.namespaces().collect();
        namespaces.sort_unstable_by_key(|(_, bytes)| Reverse(*bytes));
        let largest = namespaces.into_iter().take(MAX_SERIES);
        largest
            .map(|(name, bytes)| (name.to_owned(), bytes))
            .collect()
    }
}

impl Collector for NamespaceUsage {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let gauge = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
        let name = "trilby_scheduler_namespace_quota_bytes";
        let help = "Space quota of each namespace, whether or not it is enforced";
        let mut quota = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        quota.encode_gauge(&gauge(self.quota))?;

        let name = "trilby_scheduler_namespace_used_bytes";
        let help = "Total size of the stored jobs of a namespace";
        let mut used = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for (namespace, bytes) in self.largest() {
            let labels = [("job_namespace", namespace)];
            used.encode_family(&labels)?.encode_gauge(&gauge(bytes))?;
        }
        Ok(())
    }
}
