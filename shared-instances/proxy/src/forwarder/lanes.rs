//! Finds the lane of each event that daprd delivers.

use std::sync::Arc;

use http::request::Parts;
use trilby_proxy_core::lanes::{EventLimits, Lane};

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

    /// Returns the lane of an event, and the body to send in place of `body`.
    pub(super) async fn lane(
        &self,
        parts: &Parts,
        body: &ReplayBody,
    ) -> Result<(Option<Lane>, ReplayBody), Failure> {
        let limits = self.event_limits();
        let path = parts.uri.path();
        let lane = |body: &[u8]| limits.lane(path, &parts.headers, body);
        if !limits.needs_body(path, &parts.headers) {
            return Ok((lane(&[]), body.clone()));
        }
        let whole = body.whole(MAX_READ_BYTES).await;
        Ok(
            match whole.map_err(|error| Failure::Broken(error.into()))? {
                Some(whole) => (lane(&whole), whole.into()),
                None => (lane(&body.buffered()), body.clone()),
            },
        )
    }
}
