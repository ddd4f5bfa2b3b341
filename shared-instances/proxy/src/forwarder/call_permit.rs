//! Drop guards that track calls in flight, actor moves and waiting calls. The guards clean up even
//! if the client disconnects.

use std::{net::SocketAddr, sync::Arc, time::Instant};

use tokio::{sync::watch, time::sleep_until};
use trilby_proxy_core::{
    actors::Turn,
    hold_queue::{HoldError, HoldTimer, Reason},
};

use super::Forwarder;
use crate::metrics::{GaugeGuard, Side};

/// Counts a call as in flight at an endpoint until this value is dropped.
pub(super) struct CallPermit {
    pub(super) forwarder: Arc<Forwarder>,
    pub(super) address: SocketAddr,
    /// Index of the HTTP/2 connection that carries the call.
    pub(super) connection: usize,
    pub(super) actor: Option<(u64, Turn)>,
    _running: GaugeGuard,
}

/// Marks an actor as moving to another endpoint until this value is dropped.
pub(super) struct ActorMove {
    pub(super) forwarder: Arc<Forwarder>,
    pub(super) actor: u64,
    /// The new endpoint. It is `None` until the deactivation at the old endpoint has been
    /// attempted.
    pub(super) to: Option<SocketAddr>,
}

/// Keeps a call in the queue of waiting calls until this value is dropped.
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
        // A call that is held after this point retries before it waits, so it needs no
        // notification.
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
    /// Adds a call to the queue of calls that wait for an endpoint.
    ///
    /// # Errors
    /// Fails if the queue is full.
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
    /// Fails if the call's timeout has expired.
    pub(super) async fn wait(&mut self, reason: Reason) -> Result<(), HoldError> {
        let now = Instant::now();
        let until = {
            let state = self.forwarder.state.lock();
            state.hold_queue.wait(&mut self.timer, reason, now)?
        };
        tokio::select! {
            // This cannot fail, because the forwarder owns the sender.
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
