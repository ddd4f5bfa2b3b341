//! Decides which replica delivers an event of an exclusive binding.
//!
//! Every replica receives a copy of each such event, and the replicas elect a leader with their
//! Lease. The leader delivers its copy of an event. The other replicas acknowledge their copies
//! once they know that the leader has received the event too.

use std::{sync::Arc, time::Instant};

use http::request::Parts;
use parking_lot::Mutex;
use tokio::{sync::watch, time::timeout};
use trilby_proxy_core::{
    exclusive::{self, BindingName, Bindings},
    hold_queue::Bounds,
    leader::{Decision, Leadership},
};

use crate::{body::ReplayBody, metrics::Metrics};

/// This replica's view of the exclusive bindings and the leader election.
#[derive(Debug)]
pub struct Exclusive {
    state: Mutex<State>,
    changes: watch::Sender<()>,
    /// Limits for events that wait while the leader is unknown.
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
    /// This replica delivers the event.
    Deliver,
    /// This replica drops the event, because the leader delivers its own copy.
    Drop,
    /// The leader is unknown. The event fails, and daprd may retry it.
    Unknown,
}

/// An event that is waiting for a leader. It counts toward the limit until this value is dropped.
struct PendingEvent<'a>(&'a Exclusive);

// === impl Exclusive ===

impl Exclusive {
    /// Creates the state, initially without exclusive bindings.
    pub(crate) fn new(bounds: Bounds, metrics: Metrics) -> Arc<Self> {
        let state = State {
            leadership: Leadership::default(),
            bindings: Bindings::default(),
            pending: 0,
        };
        Arc::new(Self {
            state: Mutex::new(state),
            changes: watch::Sender::new(()),
            bounds,
            metrics,
        })
    }

    /// Returns true if this replica was the leader when it last observed the Lease.
    pub fn leads(&self) -> bool {
        self.state.lock().leadership.leads()
    }

    /// Returns the exclusive bindings that were last read from the Lease.
    pub fn bindings(&self) -> Bindings {
        self.state.lock().bindings.clone()
    }

    /// Records the current state of the Lease: the exclusive bindings, whether this replica is the
    /// leader, and the time of another leader's last renewal.
    pub(crate) fn observe(
        &self,
        bindings: Bindings,
        leads: bool,
        other_alive: Option<tokio::time::Instant>,
    ) {
        let mut state = self.state.lock();
        state.bindings = bindings;
        let was_leading = state.leadership.leads();
        let other_alive = other_alive.map(tokio::time::Instant::into_std);
        state.leadership.observe(leads, other_alive, Instant::now());
        drop(state);
        if was_leading != leads {
            tracing::info!(leads, "leadership of this replica changed");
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
                limit = self.bounds.calls,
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
        let delivery = timeout(self.bounds.call, decided).await;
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
        let fits = state.pending < exclusive.bounds.calls;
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
