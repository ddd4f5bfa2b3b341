//! Tracks the app's endpoints, their load, and the calls that wait for an endpoint.

use std::{sync::Arc, time::Duration};

use parking_lot::{Mutex, MutexGuard};
use tokio::{
    sync::watch,
    time::{Instant, timeout_at},
};
use trilby_crds::shared_instance::Client;
use trilby_model::shared::Problem;
use trilby_proxy_core::{
    actors::Actors,
    endpoint::Endpoint,
    hold_queue::{Bounds, HoldQueue},
    pool::{Counts, Pool},
    route::Route,
    streams::Streams,
    tunnels::Tunnels,
};

use crate::{metrics::Metrics, problems::Problems};

/// Time for which daprd keeps the configuration of a client that replaced the app's pods and left.
const RETURN_TIMEOUT: Duration = Duration::from_secs(30);

/// The state from which endpoints are chosen, and the notifications of its changes.
#[derive(Debug)]
pub(super) struct Balancer {
    state: Mutex<State>,
    changes: watch::Sender<()>,
    clients: watch::Sender<Vec<Client>>,
    /// True if daprd takes events that the app cannot receive, because no pod listens.
    pub(super) is_stranded: watch::Sender<bool>,
    pub(super) metrics: Metrics,
    pub(super) problems: Problems,
}

/// The parts of the core that must change together.
#[derive(Debug)]
pub(super) struct State {
    /// The endpoints other than tunnels.
    pods: Vec<Endpoint>,
    /// The last time at which a client was known to replace the pods.
    last_replaced: Option<Instant>,
    pub(super) tunnels: Tunnels,
    pub(super) pool: Pool,
    pub(super) streams: Streams,
    pub(super) actors: Actors,
    pub(super) hold_queue: HoldQueue,
}

// === impl State ===

impl State {
    /// Returns true if an event that must wait shows that no pod listens. A reminder can also wait for
    /// one pod of many, and daprd takes no work by itself while the app is unhealthy.
    pub(super) fn lacks_pod_for(&self, route: &Route<'_>) -> bool {
        (*route == Route::Event || self.pool.is_empty()) && self.pool.app_is_healthy()
    }
}

// === impl Balancer ===

impl Balancer {
    pub(super) fn new(pool: Pool, hold: Bounds, metrics: Metrics) -> Arc<Self> {
        let state = State {
            pods: Vec::new(),
            last_replaced: None,
            tunnels: Tunnels::default(),
            pool,
            streams: Streams::default(),
            actors: Actors::default(),
            hold_queue: HoldQueue::new(hold),
        };
        metrics.endpoints(Counts::default());
        Arc::new(Self {
            state: Mutex::new(state),
            changes: watch::Sender::new(()),
            clients: watch::Sender::default(),
            is_stranded: watch::Sender::default(),
            metrics,
            problems: Problems::default(),
        })
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Wakes the waiting calls and the background tasks. The state must not be locked, because
    /// [`Self::wait_for_client`] locks it while it reads the channel.
    pub(super) fn notify(&self) {
        self.changes.send_replace(());
    }

    /// Subscribes to [`Self::notify`]. The channel stays open as long as the balancer exists.
    pub(super) fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// Subscribes to the list of connected clients.
    pub(super) fn clients(&self) -> watch::Receiver<Vec<Client>> {
        self.clients.subscribe()
    }

    pub(super) fn has_clients(&self) -> bool {
        !self.clients.borrow().is_empty()
    }

    pub(super) fn set_pods(&self, pods: Vec<Endpoint>) {
        let mut state = self.lock();
        state.pods = pods;
        self.update_pool(state);
    }

    /// Changes the tunnels, and publishes the resulting clients and endpoints.
    pub(super) fn change_tunnels<T>(&self, change: impl FnOnce(&mut Tunnels) -> T) -> T {
        let mut state = self.lock();
        if state.tunnels.replaces_pods() {
            state.last_replaced = Some(Instant::now());
        }
        let result = change(&mut state.tunnels);
        self.clients
            .send_replace(state.tunnels.clients().cloned().collect());
        self.update_pool(state);
        result
    }

    fn update_pool(&self, mut state: MutexGuard<'_, State>) {
        let State {
            pods,
            tunnels,
            pool,
            actors,
            ..
        } = &mut *state;
        pool.update(tunnels.endpoints(pods));
        actors.retain(|address| pool.knows(address));
        let counts = pool.counts();
        self.metrics.endpoints(counts);
        if !pool.is_refusing(std::time::Instant::now()) {
            self.problems.remove(Problem::AppPortClosed);
        }
        // The new pods may have a relay.
        self.problems.remove(Problem::MissingToken);
        drop(state);
        let Counts {
            ready,
            unready,
            terminating,
        } = counts;
        tracing::debug!(ready, unready, terminating, "updated the app's endpoints");
        self.notify();
    }

    /// Returns true shortly after a client has stopped replacing the app's pods. Its process is
    /// probably restarting, and a return to the pods' configuration would cost two restarts of daprd.
    pub(super) fn expects_replacing_client(&self) -> bool {
        let state = self.lock();
        let is_recent = state
            .last_replaced
            .is_some_and(|time| time.elapsed() < RETURN_TIMEOUT);
        is_recent && !state.tunnels.replaces_pods()
    }

    /// Waits until a client is ready, or until `deadline`.
    pub(super) async fn wait_for_client(&self, deadline: Instant) {
        let mut changes = self.changes();
        let has_client = |(): &()| self.lock().pool.has_ready_tunnel();
        // Without a client, the caller uses the app's pods or fails.
        if timeout_at(deadline, changes.wait_for(has_client))
            .await
            .is_err()
        {
            tracing::debug!("no client became ready before daprd's startup request was due");
        }
    }
}
