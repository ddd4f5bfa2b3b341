//! The metrics, with the names and rules of Dapr's `pkg/scheduler/monitoring/metrics.go`.

mod stored;

use jiff::SignedDuration;
use prometheus_client::{
    encoding::EncodeLabelSet,
    metrics::{counter::Counter, family::Family, gauge::Gauge, histogram::Histogram},
    registry::{Metric, Registry},
};
use trilby_runtime::LabelValues;
use trilby_scheduler_core::{
    Outcome,
    streams::{GateMetric, TargetType},
};

use self::stored::{StoredJobs, type_name};

/// Upper bounds of the latency, in milliseconds.
const LATENCIES: [f64; 5] = [100.0, 500.0, 1_000.0, 5_000.0, 10_000.0];

/// The figures; clones show the same. A series appears when it is counted first.
#[derive(Clone, Debug, Default)]
pub(crate) struct Metrics {
    pub(crate) stored: StoredJobs,
    sidecars: Gauge,
    created: Family<ByTarget, Counter>,
    not_created: Family<ByTarget, Counter>,
    triggered: Family<ByTarget, Counter>,
    failed: Family<ByTarget, Counter>,
    undelivered: Family<ByTarget, Counter>,
    deleted: Family<ByTarget, Counter>,
    bulk_deleted: Counter,
    invalid: Counter,
    errors: Family<ByReason, Counter>,
    latency: Latency,
    in_flight: Family<ByGate, Gauge>,
    pending: Family<ByGate, Gauge>,
    throttled: Family<ByGate, Counter>,
    /// Actor types come from apps.
    gates: LabelValues,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ByTarget {
    r#type: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ByReason {
    reason: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ByGate {
    concurrency_key: String,
}

#[derive(Clone, Debug)]
struct Latency(Family<ByTarget, Histogram, fn() -> Histogram>);

/// What went wrong with a sidecar.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SidecarError {
    /// It broke off a stream.
    Receive,
    /// It claimed to be another.
    Authorisation,
}

impl Default for Latency {
    fn default() -> Self {
        Self(Family::new_with_constructor(|| Histogram::new(LATENCIES)))
    }
}

// === impl Metrics ===

impl Metrics {
    /// Registers all of them.
    pub(crate) fn register(&self, registry: &mut Registry) {
        registry.register_collector(Box::new(self.stored.clone()));
        let help = "Times that a stored job was skipped because it cannot be scheduled";
        registry.register("trilby_scheduler_invalid_jobs", help, self.invalid.clone());
        let to = registry;
        add(
            to,
            "jobs_created",
            "Jobs that were scheduled",
            &self.created,
        );
        add(
            to,
            "jobs_created_failed",
            "Jobs that could not be scheduled",
            &self.not_created,
        );
        add(
            to,
            "jobs_triggered",
            "Deliveries that succeeded",
            &self.triggered,
        );
        add(to, "jobs_failed", "Deliveries that failed", &self.failed);
        add(
            to,
            "jobs_undelivered",
            "Deliveries that no sidecar took",
            &self.undelivered,
        );
        add(
            to,
            "jobs_deleted",
            "Jobs that were deleted one by one",
            &self.deleted,
        );
        add(
            to,
            "jobs_bulk_deleted",
            "Calls that deleted many jobs",
            &self.bulk_deleted,
        );
        add(
            to,
            "sidecars_connected",
            "Open streams of sidecars",
            &self.sidecars,
        );
        add(to, "sidecar_errors", "Errors of sidecars", &self.errors);
        let help = "Milliseconds from when a job is due to its acknowledgement";
        add(to, "trigger_latency", help, &self.latency.0);
        let help = "Reminders under way that count for a concurrency limit";
        add(to, "concurrency_inflight", help, &self.in_flight);
        let help = "Reminders that wait for a concurrency limit";
        add(to, "concurrency_pending", help, &self.pending);
        let help = "Reminders that had to wait for a concurrency limit";
        add(to, "concurrency_throttled", help, &self.throttled);
    }

    pub(crate) fn streams(&self, open: usize) {
        self.sidecars.set(open.try_into().unwrap_or(i64::MAX));
    }

    pub(crate) fn scheduled(&self, target: Option<TargetType>, succeeded: bool) {
        let family = if succeeded {
            &self.created
        } else {
            &self.not_created
        };
        family.get_or_create(&label(target)).inc();
    }

    pub(crate) fn deleted(&self, target: Option<TargetType>) {
        self.deleted.get_or_create(&label(target)).inc();
    }

    pub(crate) fn bulk_deleted(&self) {
        self.bulk_deleted.inc();
    }

    pub(crate) fn invalid_job(&self) {
        self.invalid.inc();
    }

    pub(crate) fn error(&self, error: SidecarError) {
        let reason = match error {
            SidecarError::Receive => "recv_failed",
            SidecarError::Authorisation => "auth_failed",
        };
        self.errors.get_or_create(&ByReason { reason }).inc();
    }

    pub(crate) fn delivery(&self, target: TargetType, outcome: Outcome, latency: SignedDuration) {
        let target = label(Some(target));
        let family = match outcome {
            Outcome::Success => &self.triggered,
            Outcome::Failed => &self.failed,
            Outcome::Undeliverable => &self.undelivered,
        };
        family.get_or_create(&target).inc();
        if outcome != Outcome::Undeliverable {
            let milliseconds = latency.as_secs_f64() * 1_000.0;
            self.latency.0.get_or_create(&target).observe(milliseconds);
        }
    }

    pub(crate) fn gate(&self, metric: GateMetric) {
        let label = |gate| ByGate {
            concurrency_key: self.gates.of(gate),
        };
        match metric {
            GateMetric::InFlight(gate, count) => {
                self.in_flight.get_or_create(&label(gate)).set(count.into());
            }
            GateMetric::Waiting(gate, count) => {
                let count = count.try_into().unwrap_or(i64::MAX);
                self.pending.get_or_create(&label(gate)).set(count);
            }
            GateMetric::Throttled(gate) => {
                self.throttled.get_or_create(&label(gate)).inc();
            }
        }
    }
}

fn add<M: Metric + Clone>(registry: &mut Registry, name: &str, help: &str, metric: &M) {
    registry.register(format!("dapr_scheduler_{name}"), help, metric.clone());
}

fn label(target: Option<TargetType>) -> ByTarget {
    let r#type = type_name(target);
    ByTarget { r#type }
}
