//! Sentry's Prometheus metrics. The `dapr_sentry_*` names match those that Dapr's dashboards use.

use jiff::Timestamp;
use prometheus_client::metrics::{counter::Counter, family::Family, gauge::Gauge};
use prometheus_client::{encoding::EncodeLabelSet, registry::Registry};
use trilby_sentry_core::{Ca, ca::ExpiryStage};

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
struct Reason {
    reason: &'static str,
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
struct Within {
    within: &'static str,
}

/// Sentry's Prometheus metrics.
#[derive(Clone, Debug, Default)]
pub struct Metrics {
    pub(crate) received: Counter,
    succeeded: Counter,
    failed: Family<Reason, Counter>,
    server_cert_failed: Family<Reason, Counter>,
    pub(crate) bundle_changed: Counter,
    issuer_expiry: Gauge,
    chain_expiry: Gauge,
    last_root_expiry: Gauge,
    bundle_events: Family<Reason, Counter>,
    sidecars: Family<Within, Gauge>,
}

// === impl Metrics ===

impl Metrics {
    /// Registers all metrics with `registry`.
    pub fn register(&self, registry: &mut Registry) {
        macro_rules! register {
            ($($metric:ident $name:literal $help:literal)*) => {
                $(registry.register($name, $help, self.$metric.clone());)*
            };
        }
        register! {
            received "dapr_sentry_cert_sign_request_received" "Number of certificate signing requests received"
            succeeded "dapr_sentry_cert_sign_success" "Number of certificates issued"
            failed "dapr_sentry_cert_sign_failure" "Number of certificate signing requests that failed or were rejected"
            server_cert_failed "dapr_sentry_servercert_issue_failed"
                "Number of failures to issue sentry's own server certificate"
            bundle_changed "dapr_sentry_issuercert_changed" "Number of times the active trust bundle changed"
            issuer_expiry "dapr_sentry_issuercert_expiry_timestamp"
                "Expiry time of the issuer certificate, in seconds since the Unix epoch"
            chain_expiry "trilby_sentry_chain_expiry_timestamp"
                "Expiry time of the issuer or its root, whichever is earlier, in seconds since \
                 the Unix epoch"
            last_root_expiry "trilby_sentry_last_root_expiry_timestamp"
                "Expiry time of the longest-lived published root, in seconds since the Unix epoch"
            bundle_events "trilby_sentry_bundle_changes"
                "Number of trust bundle Events, by reason"
            sidecars "trilby_sentry_sidecars_with_expiring_trust_anchors"
                "Number of running sidecars whose last trusted root expires soon or has expired"
        }
    }

    /// Counts a signing request as succeeded or failed.
    pub fn record_request(&self, success: bool) {
        if success {
            self.succeeded.inc();
        } else {
            // Dapr's dashboards only use this reason.
            self.failed.get_or_create(&Reason { reason: "sign" }).inc();
        }
    }

    /// Counts a failure to issue sentry's own certificate. The `reason` label is empty, as in Dapr.
    pub fn server_cert_failed(&self) {
        let reason = Reason { reason: "" };
        self.server_cert_failed.get_or_create(&reason).inc();
    }

    /// Sets the expiry gauges from the active CA.
    pub fn bundle(&self, ca: &Ca) {
        let last_root_expiry = ca.roots().not_after().map_or(0, Timestamp::as_second);
        self.issuer_expiry
            .set(ca.bundle.issuer_not_after().as_second());
        self.chain_expiry
            .set(ca.bundle.path_not_after().as_second());
        self.last_root_expiry.set(last_root_expiry);
    }

    /// Increments the counter of Events about the trust bundle, labeled with `reason`.
    pub fn bundle_event(&self, reason: &'static str) {
        self.bundle_events.get_or_create(&Reason { reason }).inc();
    }

    /// Sets the number of running sidecars in the given expiry stage. For each sidecar, the trusted
    /// root certificate that expires last determines the stage.
    pub fn sidecars(&self, stage: ExpiryStage, count: usize) {
        let within = stage.reason().name();
        let count = i64::try_from(count).unwrap_or(i64::MAX);
        self.sidecars.get_or_create(&Within { within }).set(count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uses_dapr_metric_names() {
        let metrics = Metrics::default();
        let mut registry = Registry::default();
        metrics.register(&mut registry);
        metrics.received.inc();
        metrics.record_request(true);
        metrics.record_request(false);
        metrics.server_cert_failed();
        metrics.bundle_changed.inc();
        metrics.issuer_expiry.set(7);
        metrics.sidecars(ExpiryStage::Days7, 3);
        metrics.bundle_event("RootActivated");
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        for line in [
            "dapr_sentry_cert_sign_request_received_total 1",
            "dapr_sentry_cert_sign_success_total 1",
            "dapr_sentry_cert_sign_failure_total{reason=\"sign\"} 1",
            "dapr_sentry_servercert_issue_failed_total{reason=\"\"} 1",
            "dapr_sentry_issuercert_changed_total 1",
            "dapr_sentry_issuercert_expiry_timestamp 7",
            "trilby_sentry_sidecars_with_expiring_trust_anchors{within=\"Within7Days\"} 3",
            "trilby_sentry_bundle_changes_total{reason=\"RootActivated\"} 1",
        ] {
            assert!(text.lines().any(|found| found == line), "{text}");
        }
    }
}
