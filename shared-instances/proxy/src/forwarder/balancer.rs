//! Shares the [`Routing`] state between calls and background tasks, and announces its changes.

mod guards;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tokio::{
    sync::{broadcast, watch},
    time::timeout,
};
use trilby_model::shared::Problem;
use trilby_proxy_core::{
    endpoint::{Destination, Endpoint},
    handlers::Handlers,
    lifecycle::Input,
    pool::Counts,
    routing::Routing,
    tunnels::Tunnels,
};

use crate::{metrics::Metrics, report::Report};

pub(super) use guards::{ActorMove, CallPermit, HeldCall, Step};

/// Other modules can [read](Self::read) the state, but change it only through the methods and
/// guards of this module. The metrics, the report and the waiting calls therefore follow each
/// change.
#[derive(Debug)]
pub(super) struct Balancer {
    routing: Mutex<Routing>,
    changes: watch::Sender<()>,
    /// Receives the events that expire while no pod listens.
    observations: broadcast::Sender<Input>,
    metrics: Metrics,
    report: Report,
}

impl Balancer {
    pub(super) fn new(
        routing: Routing,
        observations: broadcast::Sender<Input>,
        metrics: Metrics,
        report: Report,
    ) -> Arc<Self> {
        metrics.endpoints(Counts::default());
        Arc::new(Self {
            routing: Mutex::new(routing),
            changes: watch::Sender::new(()),
            observations,
            metrics,
            report,
        })
    }

    /// Runs a query on the current state. The query must not call the balancer.
    pub(super) fn read<T>(&self, query: impl FnOnce(&Routing) -> T) -> T {
        query(&self.routing.lock())
    }

    /// Subscribes to the changes of the endpoints and actors. The channel stays open as long as the
    /// balancer exists.
    pub(super) fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// Waits until `condition` holds. The caller must limit the time.
    pub(super) async fn until(&self, condition: impl Fn(&Routing) -> bool) {
        let mut changes = self.changes();
        while !self.read(&condition) {
            // This cannot fail, because the balancer owns the sender.
            let _ = changes.changed().await;
        }
    }

    /// Waits until a client is ready, for at most `limit`.
    pub(super) async fn wait_for_client(&self, limit: Duration) {
        let has_client = self.until(|routing| routing.pool().has_ready_tunnel());
        // Without a client, the caller uses the app's pods or fails.
        if timeout(limit, has_client).await.is_err() {
            tracing::debug!("no client became ready before daprd's startup request was due");
        }
    }

    /// Replaces the endpoints other than tunnels.
    pub(super) fn set_pods(&self, pods: Vec<Endpoint>) {
        self.change_endpoints(|routing| routing.set_pods(pods));
    }

    /// Changes the tunnels, and reports the resulting clients.
    pub(super) fn change_tunnels<T>(&self, change: impl FnOnce(&mut Tunnels) -> T) -> T {
        self.change_endpoints(|routing| {
            let result = routing.change_tunnels(Instant::now(), change);
            self.report.set_clients(routing.tunnels().clients());
            result
        })
    }

    /// Records a response that declares handlers.
    pub(super) fn change_handlers(&self, change: impl FnOnce(&mut Handlers)) {
        change(self.routing.lock().handlers_mut());
        self.notify();
    }

    /// Records the result of a health check.
    pub(super) fn set_health(&self, endpoint: Destination, is_healthy: bool) {
        let mut routing = self.routing.lock();
        if routing.set_health(endpoint, is_healthy) {
            self.metrics.endpoints(routing.pool().counts());
            self.notify();
        }
    }

    fn change_endpoints<T>(&self, change: impl FnOnce(&mut Routing) -> T) -> T {
        let mut routing = self.routing.lock();
        let result = change(&mut routing);
        let counts = routing.pool().counts();
        self.metrics.endpoints(counts);
        if !routing.pool().is_refusing(Instant::now()) {
            self.report.remove(Problem::AppPortClosed);
        }
        drop(routing);
        let Counts {
            ready,
            unready,
            terminating,
        } = counts;
        tracing::debug!(ready, unready, terminating, "updated the app's endpoints");
        self.notify();
        result
    }

    /// Wakes the waiting calls and the background tasks.
    fn notify(&self) {
        self.changes.send_replace(());
    }
}
