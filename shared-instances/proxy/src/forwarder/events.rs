//! Finds the source and the lane of each event that daprd delivers.

use std::sync::Arc;

use http::request::Parts;
use trilby_proxy_core::{
    lanes::EventLimits,
    route::Route,
    sources::{self, Source},
};

use super::{Forwarder, failure::Failure};
use crate::body::ReplayBody;

/// Maximum size of a message whose topic is read, in bytes. Most brokers accept less.
const MAX_READ_BYTES: usize = 8 << 20;

impl Forwarder {
    /// Replaces the limits of the app's Components.
    pub fn set_event_limits(&self, limits: EventLimits) {
        *self.event_limits.lock() = Arc::new(limits);
    }

    pub(crate) fn event_limits(&self) -> Arc<EventLimits> {
        self.event_limits.lock().clone()
    }

    /// Returns the route of an event, and the body to send in place of `body`.
    pub(super) async fn event_route(
        &self,
        parts: &Parts,
        body: &ReplayBody,
    ) -> Result<(Route<'static>, ReplayBody), Failure> {
        let limits = self.event_limits();
        let path = parts.uri.path();
        let route = |body: &[u8]| Route::Event {
            source: Source::of_event(path, body),
            lane: limits.lane(path, &parts.headers, body),
        };
        let has_sources = || !self.balancer.read(|routing| routing.handlers().is_empty());
        let needs_body =
            limits.needs_body(path, &parts.headers) || (sources::is_grpc(path) && has_sources());
        if !needs_body {
            return Ok((route(&[]), body.clone()));
        }
        let whole = body.whole(MAX_READ_BYTES).await;
        Ok(
            match whole.map_err(|error| Failure::Broken(error.into()))? {
                Some(whole) => (route(&whole), whole.into()),
                None => (route(&body.buffered()), body.clone()),
            },
        )
    }
}
