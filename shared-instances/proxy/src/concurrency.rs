//! Enforces `dapr.io/app-max-concurrency`, and the limits of Components.

use std::{
    collections::HashMap,
    hash::Hash,
    num::NonZeroU32,
    sync::{Arc, Weak},
};

use http::request::Parts;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use trilby_proxy_core::{lanes::Lane, route};

use crate::headers;

/// A limit on the concurrent calls to an app. Calls beyond it wait in the order of their arrival.
#[derive(Clone, Debug, Default)]
pub struct ConcurrencyLimit(Option<Arc<Semaphore>>);

/// Counts a call toward the limit until it is dropped.
pub(crate) type Slot = Option<OwnedSemaphorePermit>;

/// The limits of the lanes of each endpoint `E`. A lane exists only while it has events.
#[derive(Debug)]
pub(crate) struct LaneLimits<E>(Mutex<HashMap<(E, Lane), Weak<Semaphore>>>);

// === impl ConcurrencyLimit ===

impl ConcurrencyLimit {
    /// Creates a limit of `calls`, or no limit.
    pub fn new(calls: Option<NonZeroU32>) -> Self {
        Self(calls.map(|calls| Arc::new(Semaphore::new(calls.get() as usize))))
    }

    pub(crate) const fn is_set(&self) -> bool {
        self.0.is_some()
    }

    /// Waits until the app may receive this call. As in daprd, the caller's deadline ends the wait.
    pub(crate) async fn acquire(&self, call: &Parts) -> Slot {
        let semaphore = self.0.as_ref()?;
        if !route::is_limited(call.uri.path(), headers::is_grpc(&call.headers)) {
            return None;
        }
        // The semaphore is never closed.
        semaphore.clone().acquire_owned().await.ok()
    }
}

// === impl LaneLimits ===

impl<E: Eq + Hash> LaneLimits<E> {
    pub(crate) fn new() -> Self {
        Self(Mutex::default())
    }

    /// Waits until the endpoint may receive another event of this lane. daprd's deadline ends the wait.
    pub(crate) async fn acquire(&self, endpoint: E, lane: Option<Lane>) -> Slot {
        self.semaphore((endpoint, lane?)).acquire_owned().await.ok()
    }

    fn semaphore(&self, key: (E, Lane)) -> Arc<Semaphore> {
        let mut lanes = self.0.lock();
        if let Some(semaphore) = lanes.get(&key).and_then(Weak::upgrade) {
            return semaphore;
        }
        lanes.retain(|_, semaphore| semaphore.strong_count() > 0);
        let semaphore = Arc::new(Semaphore::new(key.1.events.get() as usize));
        lanes.insert(key, Arc::downgrade(&semaphore));
        semaphore
    }
}
