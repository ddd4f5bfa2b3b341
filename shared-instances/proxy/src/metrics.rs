//! Prometheus metrics of the proxy. Every label has a bounded set of values.

mod keys;

use prometheus_client::{
    encoding::EncodeLabelSet,
    metrics::{counter::Counter, family::Family, gauge::Gauge},
    registry::Registry,
};

use crate::{request_protocol::RequestProtocol, response::status_class};

pub(crate) use keys::{Direction, KeyMeter, KeyMetrics};

/// The direction of a call, reported in the `side` label.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// A call from daprd to the app.
    App,
    /// A call from an app to daprd's API.
    Api,
}

/// The proxy's metrics. Clones share the same values.
#[derive(Clone, Debug, Default)]
pub struct Metrics {
    requests: Family<ResponseLabels, Counter>,
    rejected: Family<RejectionLabels, Counter>,
    in_flight: Family<SideLabels, Gauge>,
    connections: Family<SideLabels, Gauge>,
    endpoints: Family<StateLabels, Gauge>,
    pub(crate) keys: KeyMetrics,
    /// The sum of `requests`, which is not exported.
    pub(crate) calls: Counter,
    pub(crate) pending: Gauge,
    pub(crate) held: Counter,
    pub(crate) delayed: Counter,
    pub(crate) retries: Counter,
    pub(crate) actor_moves: Counter,
    pub(crate) leading: Gauge,
    pub(crate) deferred_to_leader: Counter,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct SideLabels {
    side: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ResponseLabels {
    side: &'static str,
    protocol: &'static str,
    status: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RejectionLabels {
    side: &'static str,
    reason: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct StateLabels {
    state: &'static str,
}

/// Keeps a gauge incremented by one until this value is dropped.
#[derive(Debug)]
pub(crate) struct GaugeGuard(Gauge);

// === impl Metrics ===

impl Metrics {
    /// Registers the metrics. The metrics that autoscalers use are present from the first scrape.
    pub fn register(&self, registry: &mut Registry) {
        let name = |name: &str| format!("trilby_proxy_{name}");
        let help = "Number of responses sent, by HTTP status class";
        registry.register(name("requests"), help, self.requests.clone());
        let help = "Number of calls and connections that the proxy rejected or failed to forward";
        registry.register(name("rejected"), help, self.rejected.clone());
        let help = "Number of calls in flight";
        registry.register(name("in_flight"), help, self.in_flight.clone());
        let help = "Number of open client connections";
        registry.register(name("connections"), help, self.connections.clone());
        let help = "Number of app endpoints, by state";
        registry.register(name("endpoints"), help, self.endpoints.clone());
        let help =
            "Number of calls currently waiting for an app endpoint; use it to scale the app up";
        registry.register(name("pending"), help, self.pending.clone());
        let help = "Number of calls that had to wait for an app endpoint";
        registry.register(name("held"), help, self.held.clone());
        let help = "Number of API calls that had to wait for their pod's share of daprd";
        registry.register(name("delayed"), help, self.delayed.clone());
        let help = "Number of calls retried because the connection to an app endpoint failed";
        registry.register(name("retries"), help, self.retries.clone());
        let help = "Number of actors moved from one app endpoint to another";
        registry.register(name("actor_moves"), help, self.actor_moves.clone());
        let help = "1 if this replica is the leader that delivers events of exclusive bindings, \
             otherwise 0";
        registry.register(name("is_leader"), help, self.leading.clone());
        let help =
            "Number of events acknowledged without delivery because the leader delivers them";
        registry.register(
            name("deferred_to_leader"),
            help,
            self.deferred_to_leader.clone(),
        );
        self.keys.register(registry);
        for side in [Side::App, Side::Api] {
            self.in_flight(side);
        }
    }

    pub(crate) fn responded(
        &self,
        side: Side,
        protocol: RequestProtocol,
        status: http::StatusCode,
    ) {
        let labels = ResponseLabels {
            side: side.name(),
            protocol: protocol.label(),
            status: status_class(status),
        };
        self.requests.get_or_create(&labels).inc();
        self.calls.inc();
    }

    pub(crate) fn rejected(&self, side: Side, reason: &'static str) {
        let side = side.name();
        self.rejected
            .get_or_create(&RejectionLabels { side, reason })
            .inc();
    }

    pub(crate) fn endpoints(&self, counts: trilby_proxy_core::pool::Counts) {
        let set = |state, value: usize| {
            let gauge = self.endpoints.get_or_create_owned(&StateLabels { state });
            gauge.set(i64::try_from(value).unwrap_or(i64::MAX));
        };
        set("ready", counts.ready);
        set("unready", counts.unready);
        set("terminating", counts.terminating);
    }

    pub(crate) fn in_flight(&self, side: Side) -> Gauge {
        let side = side.name();
        self.in_flight.get_or_create_owned(&SideLabels { side })
    }

    pub(crate) fn connections(&self, side: Side) -> Gauge {
        let side = side.name();
        self.connections.get_or_create_owned(&SideLabels { side })
    }
}

// === impl Side ===

impl Side {
    fn name(self) -> &'static str {
        match self {
            Self::App => "app",
            Self::Api => "api",
        }
    }
}

// === impl GaugeGuard ===

impl GaugeGuard {
    pub(crate) fn new(gauge: Gauge) -> Self {
        gauge.inc();
        Self(gauge)
    }
}

impl Drop for GaugeGuard {
    fn drop(&mut self) {
        self.0.dec();
    }
}
