//! Prometheus metrics, with the names and semantics of Dapr's
//! `pkg/scheduler/monitoring/metrics.go`.

mod namespaces;
mod stored;

pub(crate) use namespaces::NamespaceUsage;
pub(crate) use stored::state_name;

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

/// Upper bounds of the trigger latency histogram's buckets, in milliseconds.
const LATENCY_BUCKETS: [f64; 5] = [100.0, 500.0, 1_000.0, 5_000.0, 10_000.0];

/// The scheduler's metrics. Clones share their values. A labeled series appears when it is first
/// updated.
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
    written: Family<ByNamespace, Counter>,
    errors: Family<ByReason, Counter>,
    latency: Latency,
    in_flight: Family<ByGate, Gauge>,
    pending: Family<ByGate, Gauge>,
    throttled: Family<ByGate, Counter>,
    /// Limits the number of distinct values of the `concurrency_key` label. The values contain
    /// actor type names, and apps can choose these names freely.
    gates: LabelValues,
    namespaces: LabelValues,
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

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ByNamespace {
    job_namespace: String,
}

#[derive(Clone, Debug)]
struct Latency(Family<ByTarget, Histogram, fn() -> Histogram>);

/// The kind of a sidecar error, for the `reason` label.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SidecarError {
    /// Receiving from the sidecar's stream failed.
    Receive,
    /// The sidecar's request failed authorization, for example because it named another app.
    Authorization,
}

impl Default for Latency {
    fn default() -> Self {
        Self(Family::new_with_constructor(|| {
            Histogram::new(LATENCY_BUCKETS)
        }))
    }
}

// === impl Metrics ===

impl Metrics {
    /// Registers all scheduler metrics.
    pub(crate) fn register(&self, registry: &mut Registry) {
        registry.register_collector(Box::new(self.stored.clone()));
        let help = "Number of times a stored job was skipped because it cannot be scheduled";
        registry.register("trilby_scheduler_invalid_jobs", help, self.invalid.clone());
        let help = "Total size of the jobs that a namespace has scheduled through this replica";
        registry.register(
            "trilby_scheduler_namespace_written_bytes",
            help,
            self.written.clone(),
        );
        let to = registry;
        add(
            to,
            "jobs_created",
            "Number of jobs scheduled successfully",
            &self.created,
        );
        add(
            to,
            "jobs_created_failed",
            "Number of jobs that failed to be scheduled",
            &self.not_created,
        );
        add(
            to,
            "jobs_triggered",
            "Number of job deliveries that succeeded",
            &self.triggered,
        );
        add(
            to,
            "jobs_failed",
            "Number of job deliveries that failed",
            &self.failed,
        );
        add(
            to,
            "jobs_undelivered",
            "Number of due jobs that could not be delivered to any sidecar",
            &self.undelivered,
        );
        add(
            to,
            "jobs_deleted",
            "Number of jobs deleted individually",
            &self.deleted,
        );
        add(
            to,
            "jobs_bulk_deleted",
            "Number of bulk delete requests completed",
            &self.bulk_deleted,
        );
        add(
            to,
            "sidecars_connected",
            "Number of open job streams from sidecars",
            &self.sidecars,
        );
        add(
            to,
            "sidecar_errors",
            "Number of sidecar errors, by reason",
            &self.errors,
        );
        let help = "Time from when a job is due until it is acknowledged, in milliseconds";
        add(to, "trigger_latency", help, &self.latency.0);
        let help = "Number of in-flight reminders that count toward a concurrency limit";
        add(to, "concurrency_inflight", help, &self.in_flight);
        let help = "Number of reminders currently waiting because of a concurrency limit";
        add(to, "concurrency_pending", help, &self.pending);
        let help = "Number of reminders that were delayed by a concurrency limit";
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

    pub(crate) fn written(&self, namespace: &str, bytes: usize) {
        let job_namespace = self.namespaces.of(namespace.to_owned());
        self.written
            .get_or_create(&ByNamespace { job_namespace })
            .inc_by(bytes as u64);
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
            SidecarError::Authorization => "auth_failed",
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

    /// Counts due jobs that no stream accepts, and that were therefore not read from the store.
    pub(crate) fn undeliverable(&self, target: TargetType, jobs: u32) {
        let counter = self.undelivered.get_or_create(&label(Some(target)));
        counter.inc_by(jobs.into());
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
