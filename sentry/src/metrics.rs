//! Metrics under the names that Dapr's dashboards use.

use jiff::Timestamp;
use prometheus_client::metrics::{counter::Counter, family::Family, gauge::Gauge};
use prometheus_client::{encoding::EncodeLabelSet, registry::Registry};
use trilby_sentry_core::{Ca, rotation::ExpiryStage};

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
struct Reason {
    reason: &'static str,
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
struct Within {
    within: &'static str,
}

/// What sentry counts.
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
    /// Makes the metrics known under their names.
    pub fn register(&self, registry: &mut Registry) {
        macro_rules! register {
            ($($metric:ident $name:literal $help:literal)*) => {
                $(registry.register($name, $help, self.$metric.clone());)*
            };
        }
        register! {
            received "dapr_sentry_cert_sign_request_received" "Requests for a certificate"
            succeeded "dapr_sentry_cert_sign_success" "Certificates issued"
            failed "dapr_sentry_cert_sign_failure" "Requests that got no certificate"
            server_cert_failed "dapr_sentry_servercert_issue_failed"
                "Times that sentry could not issue its own certificate"
            bundle_changed "dapr_sentry_issuercert_changed" "Changes of the trust bundle"
            issuer_expiry "dapr_sentry_issuercert_expiry_timestamp"
                "Expiry of the issuer certificate, in seconds since 1970"
            chain_expiry "trilby_sentry_chain_expiry_timestamp"
                "Expiry of issuer or root certificate, whichever is first, in seconds since 1970"
            last_root_expiry "trilby_sentry_last_root_expiry_timestamp"
                "Expiry of the longest-lived published root certificate, in seconds since 1970"
            bundle_events "trilby_sentry_bundle_changes"
                "What happened to the trust bundle, by reason as in Events"
            sidecars "trilby_sentry_sidecars_with_expiring_trust_anchors"
                "Running sidecars whose last known root certificate expires soon or has expired"
        }
    }

    /// A request got, or did not get, its certificate.
    pub fn answered(&self, success: bool) {
        if success {
            self.succeeded.inc();
        } else {
            // The only reason that dashboards know.
            self.failed.get_or_create(&Reason { reason: "sign" }).inc();
        }
    }

    /// Sentry could not issue its own certificate; the original counts that without a reason.
    pub fn server_cert_failed(&self) {
        let reason = Reason { reason: "" };
        self.server_cert_failed.get_or_create(&reason).inc();
    }

    /// What is in use.
    pub fn bundle(&self, ca: &Ca) {
        let last_root_ends = ca.roots().end().map_or(0, Timestamp::as_second);
        self.issuer_expiry
            .set(ca.bundle.issuer_not_after().as_second());
        self.chain_expiry
            .set(ca.bundle.path_not_after().as_second());
        self.last_root_expiry.set(last_root_ends);
    }

    /// Something happened to the bundle; `reason` is that of the Event.
    pub fn bundle_event(&self, reason: &'static str) {
        self.bundle_events.get_or_create(&Reason { reason }).inc();
    }

    /// So many running sidecars are that near to the end of their last root.
    pub fn sidecars(&self, stage: ExpiryStage, count: usize) {
        let within = stage.name();
        let count = i64::try_from(count).unwrap_or(i64::MAX);
        self.sidecars.get_or_create(&Within { within }).set(count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn has_the_names_of_the_original() {
        let (metrics, mut registry) = (Metrics::default(), Registry::default());
        metrics.register(&mut registry);
        metrics.received.inc();
        metrics.answered(true);
        metrics.answered(false);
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
