//! Keeps the streaming subscriptions of each pod within the limits of their Components.
//!
//! The daprd of a replica has the workers of many sidecars, and would give them all to one pod.

use std::{collections::HashMap, net::IpAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{StreamExt, stream};
use parking_lot::Mutex;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;
use trilby_proxy_core::resume::{Kind, framing::Splitter, work::Key};

use crate::{
    body::{Body, ReplayBody},
    concurrency::LaneLimits,
    forwarder::Forwarder,
    messages::{self, Messages},
    replicas::Sent,
    response::GRPC_STATUS,
};

/// How long a message counts toward the limit if the app does not acknowledge it. By default, Redis
/// makes a sidecar give up as late (`processingTimeout`).
const ACKNOWLEDGMENT_TIMEOUT: Duration = Duration::from_mins(1);
/// Maximum size of a message from a subscriber, in bytes. Such a message has only names and IDs.
const MAX_REQUEST_BYTES: usize = 1 << 20;

/// The streaming subscriptions of all pods.
#[derive(Debug)]
pub(super) struct Subscribers {
    forwarder: Arc<Forwarder>,
    lanes: LaneLimits<IpAddr>,
}

/// One stream of a pod.
struct Subscription {
    subscribers: Arc<Subscribers>,
    client: IpAddr,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The stream's first message, which names the Component and the topic.
    request: Option<Bytes>,
    /// For each unacknowledged message, the task that holds its slot.
    unacknowledged: HashMap<Key, AbortOnDropHandle<()>>,
}

// === impl Subscribers ===

impl Subscribers {
    pub(super) fn new(forwarder: Arc<Forwarder>) -> Arc<Self> {
        let lanes = LaneLimits::new();
        Arc::new(Self { forwarder, lanes })
    }

    /// Opens a subscription of `client` with `send`.
    pub(super) async fn open<F: Future<Output = Sent>>(
        self: &Arc<Self>,
        client: IpAddr,
        body: ReplayBody,
        send: impl FnOnce(ReplayBody) -> F,
    ) -> Sent {
        let subscription = Arc::new(Subscription {
            subscribers: self.clone(),
            client,
            state: Mutex::default(),
        });
        let observer = subscription.clone();
        let mut splitter = Splitter::default();
        let requests = Body::new(body).into_data_stream().map(move |data| {
            let data = data?;
            splitter.push(&data);
            while let Some(message) = splitter.pop() {
                observer.observe(&message);
            }
            if splitter.pending_bytes() > MAX_REQUEST_BYTES {
                return Err(axum::Error::new("a subscriber's message is too large"));
            }
            Ok(data)
        });
        let response = send(ReplayBody::new(Body::from_stream(requests))).await?;
        if response.headers().contains_key(GRPC_STATUS) {
            return Ok(response);
        }
        Ok(response.map(|body| {
            let open = Some((Messages::new(body), subscription));
            messages::body(stream::unfold(open, async |open| {
                let (mut events, subscription) = open?;
                let Some(event) = events.next().await else {
                    return Some((Err(events.status()), None));
                };
                subscription.admit(&event).await;
                Some((Ok(event), Some((events, subscription))))
            }))
        }))
    }
}

// === impl Subscription ===

impl Subscription {
    /// Records a message of the app.
    fn observe(&self, message: &Bytes) {
        let mut state = self.state.lock();
        state.request.get_or_insert_with(|| message.clone());
        if let (Some(key), _) = Kind::Topic.result(message.clone()) {
            state.unacknowledged.remove(&key);
        }
    }

    /// Waits until the pod may get this message of daprd.
    async fn admit(&self, message: &Bytes) -> Option<()> {
        let Subscribers { forwarder, lanes } = &*self.subscribers;
        let request = self.state.lock().request.clone()?;
        let lane = forwarder.event_limits().of_subscription(&request)?;
        let key = Kind::Topic.work(0, message.clone()).0?.key;
        let slot = lanes.acquire(self.client, Some(lane)).await;
        #[expect(clippy::disallowed_methods, reason = "the task ends with its handle")]
        let holder = tokio::spawn(async move {
            sleep(ACKNOWLEDGMENT_TIMEOUT).await;
            drop(slot);
        });
        let unacknowledged = &mut self.state.lock().unacknowledged;
        unacknowledged.retain(|_, holder| !holder.is_finished());
        unacknowledged.insert(key, AbortOnDropHandle::new(holder));
        Some(())
    }
}
