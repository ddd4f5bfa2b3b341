//! Repeats the app's subscriptions to configuration stores over HTTP on each new replica.
//!
//! Such a subscription has no stream, and daprd posts its updates to the app. The proxy gives them the
//! ID that the app knows.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use http::{
    HeaderValue, Method, Response,
    header::{ACCEPT_ENCODING, CONTENT_TYPE},
    request::Parts,
};
use hyper::body::Incoming;
use tokio::time::{Instant, sleep, timeout};
use trilby_proxy_core::{
    resume::{
        RESUMED,
        configuration::{HttpCall, Items, json_items},
    },
    subscriptions,
};

use crate::{
    body::{Body, ReplayBody},
    relay::{
        CALL_TIMEOUT, Inbound,
        replica::Replica,
        replicas::{INSTANCE_WAIT, Replicas},
        subscriber::{MAX_ITEMS_BYTES, Subscriber},
    },
    upstream::{Pool, SendError, own_request},
};

/// Interval between the attempts to subscribe on another replica.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
const JSON: HeaderValue = HeaderValue::from_static("application/json");

/// Handles the app's requests to subscribe and to unsubscribe.
#[derive(Clone, Debug)]
pub(in crate::relay) struct HttpSubscriptions {
    pub(in crate::relay) replicas: Arc<Replicas>,
    pub(in crate::relay) pool: Pool,
    pub(in crate::relay) app: Arc<Inbound>,
}

/// One subscription of the app.
struct Subscription {
    shared: HttpSubscriptions,
    /// The app's request.
    head: Parts,
    store: String,
    /// Path and query of the request that reads the items.
    read: String,
    subscriber: Arc<Subscriber>,
}

// === impl HttpSubscriptions ===

impl HttpSubscriptions {
    /// Responds to a request about a subscription, or returns `None` for any other request. `send`
    /// sends a request to the current replica.
    pub(in crate::relay) async fn respond<F>(
        &self,
        parts: &Parts,
        send: impl FnOnce(Parts) -> F,
    ) -> Option<Result<Response<Body>, SendError>>
    where
        F: Future<Output = Result<(Response<Incoming>, Arc<Replica>), SendError>>,
    {
        match HttpCall::of(parts.method.as_str(), parts.uri.path(), parts.uri.query())? {
            HttpCall::Subscribe { store, read } => {
                let mut head = parts.clone();
                head.headers.insert(RESUMED, HeaderValue::from_static(""));
                head.headers.remove(ACCEPT_ENCODING);
                let subscription = Subscription {
                    shared: self.clone(),
                    head,
                    store: store.to_owned(),
                    read,
                    subscriber: Arc::default(),
                };
                // The rare path is boxed, so that it does not enlarge the future of every call.
                Some(Box::pin(subscription.start(send)).await)
            }
            HttpCall::Unsubscribe(id) => {
                self.app.updates.0.lock().remove(id)?.canceled.cancel();
                let mut response = Response::new(Body::from("{\"ok\":true}\n"));
                response.headers_mut().insert(CONTENT_TYPE, JSON);
                Some(Ok(response))
            }
        }
    }
}

// === impl Subscription ===

impl Subscription {
    async fn start<F>(mut self, send: impl FnOnce(Parts) -> F) -> Result<Response<Body>, SendError>
    where
        F: Future<Output = Result<(Response<Incoming>, Arc<Replica>), SendError>>,
    {
        let first = self.current().await.ok_or(SendError::NotSent)?;
        self.subscriber.begin(self.items(first.address)).await;
        let (mut response, replica) = send(self.head.clone()).await?;
        // Without this header, the request has failed, or the replicas keep the subscription themselves.
        if let Some(id) = response.headers_mut().remove(RESUMED) {
            let text = id.to_str().unwrap_or_default().to_owned();
            self.head.headers.insert(RESUMED, id);
            self.subscriber.id.get_or_init(|| text.clone());
            let subscribers = &self.shared.app.updates.0;
            subscribers
                .lock()
                .insert(text.clone(), self.subscriber.clone());
            #[expect(
                clippy::disallowed_methods,
                reason = "the task ends with its subscription"
            )]
            tokio::spawn(self.keep(text, replica));
        }
        Ok(response.map(Body::new))
    }

    /// Moves the subscription whenever the relay leaves its replica, until the app unsubscribes.
    async fn keep(self, id: String, mut replica: Arc<Replica>) {
        let canceled = &self.subscriber.canceled;
        while canceled.run_until_cancelled(replica.left()).await.is_some() {
            let Some(next) = self.subscribe_again().await else {
                break;
            };
            let old = std::mem::replace(&mut replica, next);
            // A replica replaces its own subscription with the same ID.
            if old.address != replica.address {
                self.cancel(&id, old.address).await;
            }
            tokio::select! {
                () = self.send_missed_items(replica.address) => {}
                () = replica.left() => {}
                () = canceled.cancelled() => {}
            }
        }
        self.cancel(&id, replica.address).await;
    }

    /// Returns the replica that has accepted the subscription, or `None` if the app has unsubscribed.
    async fn subscribe_again(&self) -> Option<Arc<Replica>> {
        while !self.subscriber.canceled.is_cancelled() {
            if let Some(replica) = self.current().await {
                let sent = self.get(replica.address, self.head.clone());
                if let Ok(Some(_)) = timeout(CALL_TIMEOUT, sent).await {
                    return Some(replica);
                }
            }
            sleep(RETRY_INTERVAL).await;
        }
        None
    }

    async fn cancel(&self, id: &str, at: SocketAddr) {
        let path = subscriptions::cancellation(self.head.uri.path(), id);
        let sent = timeout(CALL_TIMEOUT, self.get(at, self.request(&path))).await;
        if !matches!(sent, Ok(Some(_))) {
            tracing::debug!(replica = %at, "failed to cancel a configuration subscription");
        }
    }

    /// Like daprd, posts the whole update to the path of each of its keys.
    async fn send_missed_items(&self, from: SocketAddr) {
        let items = self.subscriber.read(|| self.items(from)).await;
        let Some(update) = self.subscriber.missed(items) else {
            return;
        };
        let body = Bytes::from(update.to_json());
        let requests = update.paths(&self.store).into_iter().map(|path| {
            let mut request = own_request(Method::POST, &path);
            request.headers.insert(CONTENT_TYPE, JSON);
            request
        });
        let requests: Vec<_> = requests.collect();
        let app = self.shared.app.clone();
        // The items already count as known, so the next move must not interrupt their delivery.
        #[expect(clippy::disallowed_methods, reason = "each request has a timeout")]
        tokio::spawn(async move {
            for request in requests {
                let sent = timeout(INSTANCE_WAIT, app.post(request, body.clone())).await;
                if !matches!(sent, Ok(Ok(response)) if response.status().is_success()) {
                    tracing::warn!("failed to send a configuration update to the app");
                }
            }
        });
    }

    async fn items(&self, from: SocketAddr) -> Option<Items> {
        let body = self.get(from, self.request(&self.read)).await?;
        // daprd responds without a body if no item exists.
        let items = serde_json::from_slice(&body).unwrap_or_default();
        Some(json_items(&items))
    }

    async fn current(&self) -> Option<Arc<Replica>> {
        let deadline = Instant::now() + INSTANCE_WAIT;
        self.shared.replicas.current(deadline).await
    }

    /// Returns a request with the app's headers, which daprd's middleware may require.
    fn request(&self, path: &str) -> Parts {
        let mut request = self.head.clone();
        request.uri = path.parse().unwrap_or_default();
        request
    }

    /// Returns the body of a successful response.
    async fn get(&self, to: SocketAddr, request: Parts) -> Option<Bytes> {
        let sent = self
            .shared
            .pool
            .send(to, request, ReplayBody::empty())
            .await;
        let response = sent.ok().filter(|sent| sent.status().is_success())?;
        let body = ReplayBody::new(response.into_body());
        body.whole(MAX_ITEMS_BYTES).await.ok()?
    }
}
