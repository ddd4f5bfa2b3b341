//! The injector's metrics. The names match Dapr's (`pkg/injector/service/metrics.go`), so existing
//! dashboards keep working.

use prometheus_client::{
    encoding::{EncodeLabelSet, EncodeLabelValue, LabelValueEncoder},
    metrics::{counter::Counter, family::Family},
    registry::Registry,
};
use trilby_model::shared::Mode;
use trilby_runtime::LabelValues;

/// The injector's counters.
#[derive(Clone, Debug, Default)]
pub struct Metrics {
    requests: Counter,
    succeeded: Family<App, Counter>,
    failed: Family<Failure, Counter>,
    bound: Family<Bound, Counter>,
    app_ids: LabelValues,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct App {
    app_id: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Failure {
    app_id: String,
    reason: Reason,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Bound {
    mode: &'static str,
}

/// The `reason` label of a failed injection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Reason {
    /// The object was admitted unchanged, because it is not a pod or the requester is not
    /// authorized.
    PodPatch,
    /// The request was rejected.
    Patch,
    /// The response could not be serialized as JSON.
    Response,
}

// === impl Metrics ===

impl Metrics {
    /// Registers the counters in `registry`.
    pub fn register(&self, registry: &mut Registry) {
        let requests = "The total number of sidecar injection requests";
        let succeeded = "The total number of successful sidecar injections";
        let failed = "The total number of failed sidecar injections";
        let name = "dapr_injector_sidecar_injection_requests";
        registry.register(name, requests, self.requests.clone());
        let name = "dapr_injector_sidecar_injection_succeeded";
        registry.register(name, succeeded, self.succeeded.clone());
        let name = "dapr_injector_sidecar_injection_failed";
        registry.register(name, failed, self.failed.clone());
        let name = "trilby_injector_pods_bound";
        let bound = "The number of pods bound to shared instances";
        registry.register(name, bound, self.bound.clone());
    }

    pub(crate) fn requested(&self) {
        self.requests.inc();
    }

    pub(crate) fn succeeded(&self, app_id: String) {
        let app_id = self.app_ids.of(app_id);
        self.succeeded.get_or_create(&App { app_id }).inc();
    }

    pub(crate) fn failed(&self, app_id: String, reason: Reason) {
        let app_id = self.app_ids.of(app_id);
        self.failed.get_or_create(&Failure { app_id, reason }).inc();
    }

    pub(crate) fn bound(&self, mode: Mode) {
        let mode = mode.as_str();
        self.bound.get_or_create(&Bound { mode }).inc();
    }
}

impl EncodeLabelValue for Reason {
    fn encode(&self, encoder: &mut LabelValueEncoder<'_>) -> Result<(), std::fmt::Error> {
        let name = match self {
            Self::PodPatch => "pod_patch",
            Self::Patch => "patch",
            Self::Response => "response",
        };
        name.encode(encoder)
    }
}
