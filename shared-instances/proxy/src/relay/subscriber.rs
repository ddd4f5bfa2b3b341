//! Lets a subscriber of a configuration store keep its ID, and sends it the updates that it has missed.

use std::{
    collections::HashMap,
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use http::request::Parts;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use trilby_proxy_core::{
    resume::configuration::{Items, Known, Update, json_items},
    route,
};

use super::CALL_TIMEOUT;
use crate::body::ReplayBody;

/// Maximum size of the items of a subscription that the relay reads, in bytes.
pub(super) const MAX_ITEMS_BYTES: usize = 16 << 20;
/// Delay before the first read after a subscription. The Redis store subscribes only after it has
/// returned the ID. The delay doubles after each failure.
const MIN_READ_DELAY: Duration = Duration::from_millis(500);
const MAX_READ_DELAY: Duration = Duration::from_mins(5);

/// What the app knows about one subscription.
#[derive(Debug, Default)]
pub(super) struct Subscriber {
    /// The ID from the first daprd.
    pub(super) id: OnceLock<String>,
    pub(super) known: Mutex<Known>,
    /// Canceled when the app unsubscribes.
    pub(super) canceled: CancellationToken,
}

/// The subscribers by the IDs that the app knows.
#[derive(Debug, Default)]
pub(super) struct Updates(pub(super) Mutex<HashMap<String, Arc<Subscriber>>>);

// === impl Subscriber ===

impl Subscriber {
    /// Records a gRPC message from daprd, and returns it with the ID that the app knows.
    pub(super) fn record(&self, message: &[u8]) -> Bytes {
        let Update { id, items } = Update::from_message(message);
        self.known.lock().record(&items);
        let id = self.id.get_or_init(|| id).clone();
        Update { id, items }.to_message().into()
    }

    /// Records the items that exist before the app subscribes. If the read fails, the app gets all items
    /// as an update after the first move.
    pub(super) async fn begin(&self, read: impl Future<Output = Option<Items>>) {
        if let Ok(Some(items)) = timeout(CALL_TIMEOUT, read).await {
            self.known.lock().finish_read(items);
        }
    }

    /// Reads the store until that succeeds.
    pub(super) async fn read<F: Future<Output = Option<Items>>>(
        &self,
        read: impl Fn() -> F,
    ) -> Items {
        let mut delay = MIN_READ_DELAY;
        loop {
            sleep(delay).await;
            self.known.lock().begin_read();
            if let Ok(Some(items)) = timeout(CALL_TIMEOUT + delay, read()).await {
                return items;
            }
            tracing::warn!("failed to read a configuration store for missed updates; retrying");
            delay = MAX_READ_DELAY.min(delay * 2);
        }
    }

    /// Returns an update with the items of a read that the app lacks, if any.
    pub(super) fn missed(&self, read: Items) -> Option<Update> {
        let items = self.known.lock().finish_read(read);
        let id = self.id.get()?.clone();
        (!items.is_empty()).then_some(Update { id, items })
    }
}

// === impl Updates ===

impl Updates {
    /// Records the items in a request to the app, if it is an update. Returns the request's body.
    pub(super) async fn observe(&self, parts: &Parts, body: ReplayBody) -> ReplayBody {
        let is_update = route::is_configuration_update(parts.method.as_str(), parts.uri.path());
        if !is_update || self.0.lock().is_empty() {
            return body;
        }
        let Ok(Some(bytes)) = body.whole(MAX_ITEMS_BYTES).await else {
            return body;
        };
        let update: Value = serde_json::from_slice(&bytes).unwrap_or_default();
        let id = update["id"].as_str().unwrap_or_default();
        if let Some(subscriber) = self.0.lock().get(id) {
            subscriber
                .known
                .lock()
                .record(&json_items(&update["items"]));
        }
        bytes.into()
    }
}
