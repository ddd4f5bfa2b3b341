//! Tracks which endpoints have a handler for the events of each source.
//!
//! A sidecar delivers only the events to which its own pod has subscribed. A replica has the
//! subscriptions of one pod, but delivers to all. During a rollout that changes the subscriptions,
//! the other pods would reject some events. daprd discards an event after status 404, and some
//! Components discard it after any failure (components-contrib: `pubsub/redis`).
//!
//! Before a pod gets its first event of a source, the proxy therefore repeats the startup request
//! from which daprd has learned of that source.

use std::{collections::BTreeMap, time::Instant};

use crate::{
    endpoint::Destination,
    hold_queue::RECHECK_INTERVAL,
    sources::{Source, Sources},
};

/// The sources that daprd has read and those that each endpoint declares, by the request's path.
#[derive(Debug, Default)]
pub struct Handlers {
    daprd: BTreeMap<String, Sources>,
    endpoints: BTreeMap<Destination, BTreeMap<String, (Sources, Instant)>>,
}

/// Whether an endpoint can handle an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Handler<'a> {
    Present,
    Missing,
    /// The response to the startup request with this path decides.
    Unknown(&'a str),
}

impl Handlers {
    /// Records the sources that daprd has read in the response to the request with this path.
    pub fn record_daprd(&mut self, path: String, sources: Sources) {
        if sources.is_empty() {
            self.daprd.remove(&path);
        } else {
            self.daprd.insert(path, sources);
        }
    }

    /// Records the sources in an endpoint's response. A failure declares none, as for a sidecar.
    pub fn record(&mut self, endpoint: Destination, path: String, sources: Sources, now: Instant) {
        let responses = self.endpoints.entry(endpoint).or_default();
        responses.insert(path, (sources, now));
    }

    /// Forgets the responses of the endpoints for which `keeps` is false.
    pub fn retain(&mut self, keeps: impl Fn(Destination) -> bool) {
        self.endpoints.retain(|endpoint, _| keeps(*endpoint));
    }

    /// Returns true if the app has declared no source to daprd.
    pub fn is_empty(&self) -> bool {
        self.daprd.is_empty()
    }

    /// Any endpoint gets the events that the app has not declared, such as jobs and the messages of
    /// a Subscription resource. A tunnel gets all events, and those that it rejects are repeated.
    pub(crate) fn find(
        &self,
        source: Option<Source>,
        endpoint: Destination,
        now: Instant,
    ) -> Handler<'_> {
        let Some(source) = source.filter(|_| !endpoint.is_tunnel()) else {
            return Handler::Present;
        };
        let mut requests = self.daprd.iter();
        let Some((path, _)) = requests.find(|(_, sources)| sources.contains(&source)) else {
            return Handler::Present;
        };
        match self.endpoints.get(&endpoint).and_then(|all| all.get(path)) {
            Some((sources, _)) if sources.contains(&source) => Handler::Present,
            Some((_, time)) if now < *time + RECHECK_INTERVAL => Handler::Missing,
            _ => Handler::Unknown(path),
        }
    }

    /// Keeps other events from asking the same endpoint until the response is due. The sources of
    /// its previous response stay valid.
    pub(crate) fn begin_request(&mut self, endpoint: Destination, path: String, now: Instant) {
        let responses = self.endpoints.entry(endpoint).or_default();
        responses.entry(path).or_insert((Sources::new(), now)).1 = now;
    }
}
