//! Coordinates the instances of an app through their Lease.
//!
//! Every instance receives a copy of each event from an exclusive binding. The Lease determines
//! which instance delivers the event. The Lease also signals when daprd must restart to read the
//! app's configuration.
//!
//! The leader delivers its copy of an event. The other instances acknowledge their copies once they
//! know that the leader has received the event too.

mod follow;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use http::request::Parts;
use parking_lot::Mutex;
use tokio::{sync::watch, time::timeout};
use trilby_proxy_core::{
    app_config_drift::Drift,
    exclusive::{self, BindingName, Bindings},
    leader::{Decision, Leadership},
};

use crate::{body::ReplayBody, metrics::Metrics};

pub use follow::follow;

/// Limits for events that wait while the leader is unknown.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// Maximum number of waiting events.
    pub events: usize,
    /// Maximum time that an event waits.
    pub event: Duration,
}

/// This instance's view of the exclusive bindings and the leader election.
#[derive(Debug)]
pub struct Exclusive {
    /// Identity of this instance in the leader election. It is unique among all instances.
    name: String,
    state: Mutex<State>,
    changes: watch::Sender<()>,
    /// The revision of the app's configuration at the time when this instance started.
    revision: String,
    /// The app's current configuration, if it differs from the configuration that daprd read.
    /// Otherwise `None`.
    drift: watch::Sender<Option<Drift>>,
    bounds: Bounds,
    metrics: Metrics,
}

#[derive(Debug)]
struct State {
    leadership: Leadership,
    bindings: Bindings,
    pending: usize,
}

/// The outcome for an event of an exclusive binding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Delivery {
    /// This instance delivers the event.
    Deliver,
    /// This instance drops the event, because the leader delivers its own copy.
    Drop,
    /// The leader is unknown. The event fails, and daprd may retry it.
    Unknown,
}

/// An event that is waiting for a leader. It counts toward the limit until this value is dropped.
struct PendingEvent<'a>(&'a Exclusive);

// === impl Exclusive ===

impl Exclusive {
    /// Creates the state, initially without exclusive bindings. `name` must be unique among all
    /// instances. `revision` is the app revision that this instance started with.
    pub fn new(name: &str, revision: String, bounds: Bounds, metrics: Metrics) -> Arc<Self> {
        let state = State {
            leadership: Leadership::default(),
            bindings: Bindings::default(),
            pending: 0,
        };
        Arc::new(Self {
            name: name.to_owned(),
            state: Mutex::new(state),
            changes: watch::Sender::new(()),
            revision,
            drift: watch::Sender::new(None),
            bounds,
            metrics,
        })
    }

    /// Returns true if this instance was the leader when it last observed the Lease.
    pub fn leads(&self) -> bool {
        self.state.lock().leadership.leads()
    }

    /// Returns the exclusive bindings that were last read from the Lease.
    pub fn bindings(&self) -> Bindings {
        self.state.lock().bindings.clone()
    }

    /// Requests a restart of daprd, because the app's configuration has changed.
    pub(crate) fn request_restart(&self, responses: Drift) {
        self.drift
            .send_if_modified(|drift| drift.replace(responses) != Some(responses));
    }

    /// Records the current state of the Lease: the exclusive bindings, whether this instance is the
    /// leader, and the time of another leader's last renewal.
    fn observe(&self, bindings: Bindings, leads: bool, other_alive: Option<tokio::time::Instant>) {
        let mut state = self.state.lock();
        state.bindings = bindings;
        let was_leading = state.leadership.leads();
        let other_alive = other_alive.map(tokio::time::Instant::into_std);
        state.leadership.observe(leads, other_alive, Instant::now());
        drop(state);
        if was_leading != leads {
            tracing::info!(leads, "leadership of this instance changed");
            self.metrics.leading.set(leads.into());
        }
        self.changes.send_replace(());
    }

    /// Returns true if an event from daprd belongs to an exclusive binding.
    pub(crate) async fn is_exclusive(&self, parts: &Parts, body: &ReplayBody) -> bool {
        let path = parts.uri.path();
        if self.state.lock().bindings.is_empty() {
            return false;
        }
        if !exclusive::is_grpc_event(path) {
            let bindings = &self.state.lock().bindings;
            return bindings.has_route(parts.method.as_str(), path);
        }
        self.is_of_binding(body).await
    }

    async fn is_of_binding(&self, body: &ReplayBody) -> bool {
        loop {
            let buffered = body.buffered();
            match BindingName::read(&buffered) {
                BindingName::Known(name) => return self.state.lock().bindings.has(name),
                BindingName::Invalid => return false,
                BindingName::Incomplete if !body.buffer_next().await => return false,
                BindingName::Incomplete => {}
            }
        }
    }

    /// Decides the outcome for an event that has just arrived. Waits while the leader is unknown.
    pub(crate) async fn delivery(&self) -> Delivery {
        let arrived = Instant::now();
        let mut changes = self.changes.subscribe();
        let Some(_pending) = PendingEvent::new(self) else {
            tracing::debug!(
                limit = self.bounds.events,
                "too many events are waiting for a leader"
            );
            return Delivery::Unknown;
        };
        let decided = async {
            loop {
                let decision = self.state.lock().leadership.decide(arrived);
                match decision {
                    Decision::Deliver => return Delivery::Deliver,
                    Decision::Drop => return Delivery::Drop,
                    // This cannot fail, because `self` owns the sender.
                    Decision::Wait => drop(changes.changed().await),
                }
            }
        };
        let delivery = timeout(self.bounds.event, decided).await;
        let delivery = delivery.unwrap_or(Delivery::Unknown);
        if delivery == Delivery::Drop {
            self.metrics.deferred_to_leader.inc();
        }
        delivery
    }
}

// === impl PendingEvent ===

impl<'a> PendingEvent<'a> {
    fn new(exclusive: &'a Exclusive) -> Option<Self> {
        let mut state = exclusive.state.lock();
        let fits = state.pending < exclusive.bounds.events;
        fits.then(|| {
            state.pending += 1;
            Self(exclusive)
        })
    }
}

impl Drop for PendingEvent<'_> {
    fn drop(&mut self) {
        self.0.state.lock().pending -= 1;
    }
}
