//! Reservations of memory, for which each client's calls wait in the order of their arrival.

use std::{
    net::IpAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tokio::{sync::Notify, time::timeout};
use trilby_net::Quota;
use trilby_proxy_core::fairness::Ledger;

/// Interval at which a waiting call checks whether the clients that hold the budget have stalled.
const STALL_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// A number of bytes that clients share.
#[derive(Debug)]
pub(super) struct Budget {
    ledger: Mutex<Ledger>,
    queues: Quota<IpAddr>,
    released: Notify,
}

/// A part of a [`Budget`], which is released on drop.
pub(super) struct Reservation {
    budget: Arc<Budget>,
    client: IpAddr,
    bytes: u64,
}

impl Budget {
    pub(super) fn new(bytes: u64) -> Arc<Self> {
        Arc::new(Self {
            ledger: Mutex::new(Ledger::new(bytes)),
            queues: Quota::new(1),
            released: Notify::new(),
        })
    }

    /// Reserves `bytes` if `client` has room for them, and has no earlier call waiting.
    pub(super) fn try_reserve(self: &Arc<Self>, client: IpAddr, bytes: u64) -> Option<Reservation> {
        if self.queues.is_used_by(&client) {
            return None;
        }
        self.take_if(client, bytes, |ledger, now| {
            ledger.has_room(client, bytes, now)
        })
    }

    /// Reserves `bytes` regardless of the other clients, if `client` holds nothing.
    pub(super) fn reserve_first(
        self: &Arc<Self>,
        client: IpAddr,
        bytes: u64,
    ) -> Option<Reservation> {
        self.take_if(client, bytes, |ledger, _| !ledger.is_used_by(client))
    }

    /// Waits until `client` has room for the size that `bytes` returns at that time.
    pub(super) async fn reserve(
        self: &Arc<Self>,
        client: IpAddr,
        bytes: impl Fn() -> u64,
    ) -> Reservation {
        let _first = self.queues.take(client).await;
        loop {
            let released = self.released.notified();
            let bytes = bytes();
            let has_room = |ledger: &Ledger, now| ledger.has_room(client, bytes, now);
            if let Some(reservation) = self.take_if(client, bytes, has_room) {
                return reservation;
            }
            let _ = timeout(STALL_CHECK_INTERVAL, released).await;
        }
    }

    fn take_if(
        self: &Arc<Self>,
        client: IpAddr,
        bytes: u64,
        condition: impl FnOnce(&Ledger, Instant) -> bool,
    ) -> Option<Reservation> {
        let now = Instant::now();
        let mut ledger = self.ledger.lock();
        condition(&ledger, now).then(|| Reservation {
            budget: self.clone(),
            client,
            bytes: ledger.take(client, bytes, now),
        })
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let now = Instant::now();
        let budget = &self.budget;
        budget.ledger.lock().release(self.client, self.bytes, now);
        budget.released.notify_waiters();
    }
}
