//! What the instances of an app coordinate by their Lease: which of them delivers events of which
//! each gets a copy, and that daprd has to restart to read the app's configuration.
//!
//! The leader delivers its copy of an event; the others acknowledge theirs once the leader is known
//! to have got its own.

mod follow;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use http::request::Parts;
use parking_lot::Mutex;
use tokio::{sync::watch, time::timeout};
use trilby_proxy_core::{
    app_config_drift::Digest,
    exclusive::{self, BindingName, Bindings},
    leader::{Decision, Leadership},
    route,
};

use crate::{body::ReplayBody, metrics::Metrics};

pub use follow::follow;

/// The limits of events that wait while the leader is unknown.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// Events at once.
    pub events: usize,
    /// The timeout of each.
    pub event: Duration,
}

/// Which bindings are exclusive, and who leads.
#[derive(Debug)]
pub struct Exclusive {
    /// Unique among all instances.
    name: String,
    state: Mutex<State>,
    changes: watch::Sender<()>,
    /// The revision of the app that this instance started with.
    revision: String,
    /// The responses of the app since, if they differ.
    drift: watch::Sender<Option<Digest>>,
    bounds: Bounds,
    metrics: Metrics,
}

#[derive(Debug)]
struct State {
    leadership: Leadership,
    bindings: Bindings,
    pending: usize,
}

/// What happens to an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Delivery {
    /// This instance delivers it.
    Deliver,
    /// The leader delivers its own copy.
    Drop,
    /// The leader is unknown; daprd may retry.
    Unknown,
}

/// An event that waits for a leader, counted until it is dropped.
struct PendingEvent<'a>(&'a Exclusive);

// === impl Exclusive ===

impl Exclusive {
    /// Without exclusive bindings. `name` is unique among all instances, `revision` is that of the
    /// app at the start of this instance.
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

    /// Whether this instance leads, as far as it knows.
    pub fn leads(&self) -> bool {
        self.state.lock().leadership.leads()
    }

    /// The exclusive bindings, as far as they are known.
    pub fn bindings(&self) -> Bindings {
        self.state.lock().bindings.clone()
    }

    /// Requests a restart of daprd, since the app returns other responses now.
    pub(crate) fn request_restart(&self, responses: Digest) {
        self.drift
            .send_if_modified(|drift| drift.replace(responses) != Some(responses));
    }

    /// Updates the exclusive bindings, whether this instance leads, and when another leader last
    /// renewed the Lease.
    fn observe(&self, bindings: Bindings, leads: bool, other_alive: Option<tokio::time::Instant>) {
        let mut state = self.state.lock();
        state.bindings = bindings;
        let was_leading = state.leadership.leads();
        let other_alive = other_alive.map(tokio::time::Instant::into_std);
        state.leadership.observe(leads, other_alive, Instant::now());
        drop(state);
        if was_leading != leads {
            tracing::info!(
                leads,
                "the leader among the instances of the app has changed"
            );
            self.metrics.leading.set(leads.into());
        }
        self.changes.send_replace(());
    }

    /// Whether a request of daprd is an event of an exclusive binding.
    pub(crate) async fn is_exclusive(&self, parts: &Parts, body: &ReplayBody) -> bool {
        let path = parts.uri.path();
        if self.state.lock().bindings.is_empty() || route::is_call(&parts.headers) {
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

    /// Decides what happens to an event that has just arrived; waits while the leader is unknown.
    pub(crate) async fn delivery(&self) -> Delivery {
        let arrived = Instant::now();
        let mut changes = self.changes.subscribe();
        let Some(_pending) = PendingEvent::new(self) else {
            return Delivery::Unknown;
        };
        let decided = async {
            loop {
                let decision = self.state.lock().leadership.decide(arrived);
                match decision {
                    Decision::Deliver => return Delivery::Deliver,
                    Decision::Drop => return Delivery::Drop,
                    // The sender is part of self.
                    Decision::Wait => drop(changes.changed().await),
                }
            }
        };
        let delivery = timeout(self.bounds.event, decided).await;
        let delivery = delivery.unwrap_or(Delivery::Unknown);
        if delivery == Delivery::Drop {
            self.metrics.left_to_leader.inc();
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
