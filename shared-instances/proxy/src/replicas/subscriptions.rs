//! Keeps a subscription to a configuration store for as long as its pod exists, as a sidecar does.

use std::{net::IpAddr, time::Duration};

use futures::future::join;
use http::{HeaderValue, Method, Response, request::Parts};
use serde_json::Value;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use trilby_proxy_core::{
    endpoint::State,
    resume::RESUMED,
    subscriptions::{Subscription, cancellation},
};

use super::{PEER_TIMEOUT, Replicas, Sent, has_succeeded};
use crate::{
    body::{Body, ReplayBody, read_whole},
    upstream::{SendError, own_request},
};

/// Interval between the attempts of a replica to pass on a subscription.
const HANDOVER_INTERVAL: Duration = Duration::from_millis(500);
/// How long a new subscription waits for a replica that is starting.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(30);
/// The error code of a daprd that has no app (Dapr: `onSubscribeConfiguration` in pkg/api/http/http.go).
const NO_APP: &str = "ERR_APP_CHANNEL_NIL";

impl Replicas {
    /// Subscribes in this replica's daprd, or in another replica if this one has no app. An instance
    /// that has existed before its app replaces its replicas while the app's first pods start.
    pub(super) async fn subscribe_in_any_replica(&self, parts: Parts, subscriber: IpAddr) -> Sent {
        let path = parts.uri.path_and_query().map(ToString::to_string);
        let resumed = parts.headers.get(RESUMED).and_then(|id| id.to_str().ok());
        let id = resumed.filter(|id| !id.is_empty()).map(str::to_owned);
        // A relay keeps trying to move an existing subscription.
        let is_new = id.is_none();
        let (response, content) = self.subscribe(parts, subscriber, id).await?;
        if let Some(path) = path.filter(|_| is_new && content["errorCode"] == NO_APP) {
            let accepted = timeout(STARTUP_TIMEOUT, self.subscribe_in_peer(&path, subscriber));
            if let Ok(Some(response)) = accepted.await {
                return Ok(response);
            }
        }
        Ok(response)
    }

    /// Returns the response of the first replica that accepts the subscription. Keeps trying while a
    /// replica is starting, so the caller must limit the time.
    async fn subscribe_in_peer(&self, path: &str, subscriber: IpAddr) -> Option<Response<Body>> {
        loop {
            let mut peers = self.peers();
            peers.retain(|peer| peer.state != State::Terminating);
            for peer in &peers {
                let sent = self
                    .peer_client
                    .subscribe(peer.address, path, subscriber, None);
                match sent.await {
                    Ok(response) if has_succeeded(&response) => return Some(response),
                    Ok(_) | Err(SendError::NotSent) => {}
                    // The replica may have subscribed, and a second subscription would repeat updates.
                    Err(SendError::Broken(_)) => return None,
                }
            }
            if peers.iter().all(|peer| peer.state == State::Ready) {
                return None;
            }
            sleep(HANDOVER_INTERVAL).await;
        }
    }

    /// Subscribes in this replica's daprd. `id` is the ID that the pod knows, if the subscription
    /// comes from another replica. Returns daprd's response and its parsed body.
    pub(super) async fn subscribe(
        &self,
        parts: Parts,
        subscriber: IpAddr,
        id: Option<String>,
    ) -> Result<(Response<Body>, Value), SendError> {
        let request = parts.uri.path_and_query().map(ToString::to_string);
        let is_resumed = parts.headers.contains_key(RESUMED);
        let response = self.handle_locally(parts, ReplayBody::empty()).await?;
        let (mut head, body) = response.into_parts();
        let body = read_whole(body).await.map_err(SendError::Broken)?;
        let content: Value = serde_json::from_slice(&body).unwrap_or_default();
        if let (Some(daprd_id), Some(request)) = (content["id"].as_str(), request) {
            let subscription = Subscription {
                is_pod: id.is_some() && !is_resumed,
                is_resumed,
                id: id.unwrap_or_else(|| daprd_id.to_owned()),
                request,
                subscriber,
            };
            if is_resumed && let Ok(id) = HeaderValue::from_str(&subscription.id) {
                head.headers.insert(RESUMED, id);
            }
            let subscriptions = self.forwarder.subscriptions();
            // A relay returns to a replica whose daprd has restarted, or whose connection was lost.
            let earlier = is_resumed.then(|| subscriptions.remove(&subscription.id));
            subscriptions.insert(daprd_id.to_owned(), subscription);
            if let Some((daprd_id, earlier)) = earlier.flatten() {
                self.cancel(&daprd_id, &earlier).await;
            }
        }
        Ok((Response::from_parts(head, Body::from(body)), content))
    }

    /// If the request cancels a subscription of this replica, forgets that subscription and puts
    /// daprd's ID into the request.
    pub(super) fn forget_subscription(&self, parts: &mut Parts) {
        let path = parts.uri.path().strip_suffix("/unsubscribe");
        let id = path.and_then(|path| path.rsplit('/').next());
        if let Some((daprd_id, known)) = id.and_then(|id| self.forwarder.subscriptions().remove(id))
            && let Ok(uri) = cancellation(&known.request, &daprd_id).parse()
        {
            parts.uri = uri;
        }
    }

    /// Cancels the subscriptions of pods that are gone. Once `draining` is canceled, passes the
    /// others to another replica. Never returns.
    pub async fn maintain_subscriptions(&self, draining: CancellationToken) {
        let cancel_orphans = async {
            loop {
                for (daprd_id, orphan) in self.forwarder.subscriptions().orphans().await {
                    self.cancel(&daprd_id, &orphan).await;
                }
            }
        };
        let hand_over = async {
            draining.cancelled().await;
            loop {
                let all = self.forwarder.subscriptions().all();
                // A subscription without a known pod would never end.
                let movable = all
                    .iter()
                    .filter(|(_, known)| known.is_pod && !known.is_resumed);
                for (daprd_id, subscription) in movable {
                    self.hand_over(daprd_id, subscription).await;
                }
                sleep(HANDOVER_INTERVAL).await;
            }
        };
        join(cancel_orphans, hand_over).await;
    }

    /// Cancels the subscription only after the other replica has its own, so that no update is lost.
    async fn hand_over(&self, daprd_id: &str, subscription: &Subscription) {
        let mut peers = self.peers();
        peers.retain(|peer| peer.state == State::Ready);
        for peer in peers {
            let sent = self.peer_client.subscribe(
                peer.address,
                &subscription.request,
                subscription.subscriber,
                Some(&subscription.id),
            );
            if let Ok(Ok(response)) = timeout(PEER_TIMEOUT, sent).await
                && has_succeeded(&response)
            {
                tracing::debug!(to = %peer.address, "passed on a configuration subscription");
                self.cancel(daprd_id, subscription).await;
                self.forwarder.subscriptions().remove(&subscription.id);
                return;
            }
        }
    }

    async fn cancel(&self, daprd_id: &str, subscription: &Subscription) {
        let request = own_request(Method::GET, &cancellation(&subscription.request, daprd_id));
        let to = self.settings.daprd_http;
        let sent = self.send_to_daprd(&self.upstream, to, request, ReplayBody::empty());
        if !matches!(timeout(PEER_TIMEOUT, sent).await, Ok(Ok(response)) if has_succeeded(&response))
        {
            tracing::debug!("failed to cancel a configuration subscription");
        }
    }
}
