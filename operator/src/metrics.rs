//! Prometheus metrics of the operator. The names match those of Dapr's operator.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;
use trilby_runtime::LabelValues;

/// Label set of all counters. The values come from Services in the cluster, never from requests.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct App {
    app_id: String,
}

/// Counters for the operations on Services.
#[derive(Clone, Debug, Default)]
pub(crate) struct Metrics {
    pub(crate) created: Services,
    pub(crate) updated: Services,
    pub(crate) deleted: Services,
}

/// A counter of Services, labeled by app ID.
#[derive(Clone, Debug, Default)]
pub(crate) struct Services {
    counter: Family<App, Counter>,
    app_ids: LabelValues,
}

// === impl Metrics ===

impl Metrics {
    /// Creates the counters and registers them.
    pub(crate) fn register(registry: &mut Registry) -> Self {
        let mut register = |name: &str, help: &str| {
            let services = Services::default();
            registry.register(name, help, services.counter.clone());
            services
        };
        Self {
            created: register(
                "dapr_operator_service_created",
                "Number of Services created",
            ),
            updated: register(
                "dapr_operator_service_updated",
                "Number of Services updated",
            ),
            deleted: register(
                "dapr_operator_service_deleted",
                "Number of Services deleted",
            ),
        }
    }
}

// === impl Services ===

impl Services {
    pub(crate) fn count(&self, app_id: &str) {
        let app_id = self.app_ids.of(app_id.to_owned());
        self.counter.get_or_create(&App { app_id }).inc();
    }
}

#[cfg(test)]
mod tests {
    use prometheus_client::encoding::text::encode;

    use super::*;

    #[test]
    fn metric_names_match_dapr_operator() {
        let mut registry = Registry::default();
        let metrics = Metrics::register(&mut registry);
        metrics.created.count("a");
        metrics.updated.count("b");
        metrics.deleted.count("c");
        let mut text = String::new();
        encode(&mut text, &registry).unwrap();
        for (verb, app) in [("created", "a"), ("updated", "b"), ("deleted", "c")] {
            let line = format!("dapr_operator_service_{verb}_total{{app_id=\"{app}\"}} 1\n");
            assert!(text.contains(&line), "{text}");
        }
    }
}
