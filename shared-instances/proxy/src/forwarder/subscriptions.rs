//! Sends each update of a configuration store to the pod that has subscribed to it.

use std::{net::IpAddr, sync::Arc, time::Duration};

use http::{header::CONTENT_LENGTH, request::Parts};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::{sync::watch, time::timeout};
use trilby_model::shared::Problem;
use trilby_proxy_core::{
    route::Route,
    subscriptions::{Subscription, Subscriptions as Table},
};

use super::{balancer::Balancer, failure::Failure};
use crate::{body::ReplayBody, report::Report};

/// Maximum size of an update that the proxy reads, in bytes.
const MAX_UPDATE_BYTES: usize = 16 << 20;
/// How long an update waits for its subscription. daprd can send the first update before the proxy
/// has read the response that contains the subscription's ID.
const SUBSCRIPTION_WAIT: Duration = Duration::from_secs(1);

/// The subscriptions in this replica's daprd.
#[derive(Debug)]
pub(crate) struct Subscriptions {
    balancer: Arc<Balancer>,
    report: Report,
    table: Mutex<Table>,
    insertions: watch::Sender<()>,
}

impl Subscriptions {
    pub(super) fn new(balancer: Arc<Balancer>, report: Report) -> Self {
        Self {
            balancer,
            report,
            table: Mutex::default(),
            insertions: watch::Sender::default(),
        }
    }

    pub(crate) fn insert(&self, daprd_id: String, subscription: Subscription) {
        let is_pod = subscription.is_pod || self.is_listed(subscription.subscriber);
        let subscription = Subscription {
            is_pod,
            ..subscription
        };
        self.table.lock().insert(daprd_id, subscription);
        self.insertions.send_replace(());
    }

    pub(crate) fn remove(&self, id: &str) -> Option<(String, Subscription)> {
        self.table.lock().remove(id)
    }

    pub(crate) fn all(&self) -> Vec<(String, Subscription)> {
        self.table.lock().all()
    }

    /// Waits until a pod with subscriptions is gone. Removes and returns these subscriptions.
    pub(crate) async fn orphans(&self) -> Vec<(String, Subscription)> {
        let mut changes = self.balancer.changes();
        let mut insertions = self.insertions.subscribe();
        loop {
            let orphans = self.table.lock().remove_orphans(|ip| self.is_listed(ip));
            if !orphans.is_empty() {
                return orphans;
            }
            // Neither can fail, because `self` owns the senders.
            tokio::select! {
                _ = changes.changed() => {}
                _ = insertions.changed() => {}
            }
        }
    }

    /// Returns the route and the body of an update. The body has the ID that the subscriber knows.
    pub(super) async fn address(
        &self,
        parts: &mut Parts,
        body: ReplayBody,
    ) -> Result<(Route<'static>, ReplayBody), Failure> {
        let read = body.whole(MAX_UPDATE_BYTES).await;
        let Some(bytes) = read.map_err(|error| Failure::Broken(error.into()))? else {
            return Ok((Route::Any, body));
        };
        let mut update: Value = serde_json::from_slice(&bytes).unwrap_or_default();
        let Some(subscription) = self.find(update["id"].as_str()).await else {
            return Ok((Route::Any, bytes.into()));
        };
        let route = if subscription.is_pod {
            Route::Pod(subscription.subscriber)
        } else {
            self.report.add(Problem::UnknownSubscriber);
            Route::Any
        };
        if update["id"] == subscription.id {
            return Ok((route, bytes.into()));
        }
        update["id"] = subscription.id.into();
        parts.headers.remove(CONTENT_LENGTH);
        Ok((route, bytes::Bytes::from(update.to_string()).into()))
    }

    async fn find(&self, daprd_id: Option<&str>) -> Option<Subscription> {
        let daprd_id = daprd_id?;
        let known = || self.table.lock().get(daprd_id).cloned();
        let mut insertions = self.insertions.subscribe();
        // Without a subscription, the update goes to any pod.
        let _ = timeout(
            SUBSCRIPTION_WAIT,
            insertions.wait_for(|()| known().is_some()),
        )
        .await;
        known()
    }

    fn is_listed(&self, ip: IpAddr) -> bool {
        self.balancer
            .read(|routing| routing.pool().destination_of(ip).is_some())
    }
}
