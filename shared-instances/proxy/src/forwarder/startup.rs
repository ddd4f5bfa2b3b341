//! Keeps daprd from starting against an app that does not respond yet.

use std::time::Duration;

use futures::future::join_all;
use http::{Response, request::Parts};
use tokio::time::{Instant, sleep};
use trilby_proxy_core::{
    hold_queue::{CallKind, HoldError},
    lifecycle::Input,
    route::{self, Route},
};

use super::{Forwarder, dispatcher::Delivered, failure::Failure, knative, unready};
use crate::{
    body::{Body, ReplayBody},
    location::AppLocation,
};

/// Interval between the checks whether the app listens. daprd uses the same.
const PROBE_INTERVAL: Duration = Duration::from_millis(100);

impl Forwarder {
    /// Waits until the app listens at one of its endpoints. The waiting daprd counts as a pending
    /// call, so that an autoscaler starts the app.
    pub(crate) async fn wait_for_app(&self) {
        let _pending = self.balancer.hold(CallKind::Once);
        let listens = |endpoint| self.dispatcher.upstream().listens(endpoint);
        loop {
            let endpoints = self.balancer.read(|routing| routing.pool().running());
            if join_all(endpoints.into_iter().map(listens))
                .await
                .contains(&true)
            {
                return;
            }
            sleep(PROBE_INTERVAL).await;
        }
    }

    /// Responds to a request with which daprd reads the app's configuration, subscriptions or
    /// bindings.
    pub(super) async fn respond_to_startup_request(
        &self,
        parts: &Parts,
        body: &ReplayBody,
        route: &Route<'_>,
    ) -> Result<Response<Body>, Failure> {
        if route::precedes_all_work(parts.method.as_str(), parts.uri.path()) {
            // This fails only if nothing follows the life cycle.
            let _ = self.observations.send(Input::StartupRequest);
        }
        let delivery = self.deliver_startup_request(parts, body, route);
        // The box keeps this rare path from enlarging the future of every call.
        Box::pin(self.config.record(parts, delivery)).await
    }

    async fn deliver_startup_request(
        &self,
        parts: &Parts,
        body: &ReplayBody,
        route: &Route<'_>,
    ) -> Result<Delivered, Failure> {
        let location = &self.settings.location;
        if location.is_knative() {
            let limit = self.settings.hold.once;
            return knative::deliver_startup_request(&self.dispatcher, parts, limit).await;
        }
        if location.expects_client() {
            // The wait counts from daprd's first request, because clients cannot reach this pod
            // before daprd has loaded its Components.
            let waited = self
                .first_startup_request
                .get_or_init(Instant::now)
                .elapsed();
            let limit = self.settings.client_wait.saturating_sub(waited);
            self.balancer.wait_for_client(limit).await;
        }
        // daprd runs no workflows until its startup requests complete, so they must not wait any
        // longer for a client that may never connect.
        if *location == AppLocation::Clients && self.counts().ready == 0 {
            return Err(HoldError::NoEndpoint.into());
        }
        tokio::select! {
            delivered = self.dispatcher.deliver(parts, body, route) => delivered,
            delivered = unready::ask(&self.balancer, &self.dispatcher, parts) => Ok(delivered),
        }
    }
}
