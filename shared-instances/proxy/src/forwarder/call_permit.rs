//! Guards for running calls, moving actors and held calls, released when they are dropped, also if
//! the caller disconnects.

use std::{net::SocketAddr, sync::Arc, time::Instant};

use tokio::{sync::watch, time::sleep_until};
use trilby_proxy_core::{
    actors::Turn,
    hold_queue::{HoldError, HoldTimer, Reason},
};

use super::Forwarder;
use crate::metrics::{GaugeGuard, Side};

/// The permit of a call that runs at an endpoint.
pub(super) struct CallPermit {
    pub(super) forwarder: Arc<Forwarder>,
    pub(super) address: SocketAddr,
    /// The number of the HTTP/2 connection that carries it.
    pub(super) connection: usize,
    pub(super) actor: Option<(u64, Turn)>,
    _running: GaugeGuard,
}

/// An actor that moves to another endpoint.
pub(super) struct ActorMove {
    pub(super) forwarder: Arc<Forwarder>,
    pub(super) actor: u64,
    /// The new endpoint; `None` until the old one was asked to deactivate the actor.
    pub(super) to: Option<SocketAddr>,
}

/// A held call.
pub(super) struct HeldCall {
    forwarder: Arc<Forwarder>,
    timer: HoldTimer,
    changes: watch::Receiver<()>,
    _pending: GaugeGuard,
}

// === impl CallPermit ===

impl CallPermit {
    pub(super) fn new(
        forwarder: &Arc<Forwarder>,
        address: SocketAddr,
        connection: usize,
        actor: Option<(u64, Turn)>,
    ) -> Self {
        Self {
            forwarder: forwarder.clone(),
            address,
            connection,
            actor,
            _running: GaugeGuard::new(forwarder.metrics.in_flight(Side::App)),
        }
    }
}

impl Drop for CallPermit {
    fn drop(&mut self) {
        let mut state = self.forwarder.state.lock();
        state.pool.end(self.address);
        state.streams.end(self.address, self.connection);
        let idle = self
            .actor
            .is_some_and(|(actor, turn)| state.actors.done(actor, turn));
        // A call that is held from now on retries first, so it needs no notification.
        let wake = idle && state.hold_queue.held() > 0;
        drop(state);
        if wake {
            self.forwarder.changes.send_replace(());
        }
    }
}

// === impl ActorMove ===

impl Drop for ActorMove {
    fn drop(&mut self) {
        self.forwarder
            .state
            .lock()
            .actors
            .moved(self.actor, self.to);
        self.forwarder.changes.send_replace(());
    }
}

// === impl HeldCall ===

impl HeldCall {
    /// # Errors
    /// If the queue is full.
    pub(super) fn new(forwarder: &Arc<Forwarder>, once: bool) -> Result<Self, HoldError> {
        forwarder.state.lock().hold_queue.enter(once)?;
        forwarder.metrics.held.inc();
        Ok(Self {
            forwarder: forwarder.clone(),
            timer: HoldTimer::new(once, Instant::now()),
            changes: forwarder.changes.subscribe(),
            _pending: GaugeGuard::new(forwarder.metrics.pending.clone()),
        })
    }

    /// Waits until the endpoints or actors change, or until the next attempt is due.
    ///
    /// # Errors
    /// If its timeout has passed.
    pub(super) async fn wait(&mut self, reason: Reason) -> Result<(), HoldError> {
        let now = Instant::now();
        let until = {
            let state = self.forwarder.state.lock();
            state.hold_queue.wait(&mut self.timer, reason, now)?
        };
        tokio::select! {
            // The sender is part of the forwarder, which this holds.
            _ = self.changes.changed() => {}
            () = sleep_until(until.into()) => {}
        }
        Ok(())
    }
}

impl Drop for HeldCall {
    fn drop(&mut self) {
        self.forwarder.state.lock().hold_queue.leave();
    }
}
