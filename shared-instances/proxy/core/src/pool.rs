//! Tracks the app's endpoints and their load, and chooses an endpoint for each call.

use std::{
    cmp::Reverse,
    net::IpAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use crate::{
    endpoint::{Destination, Endpoint, State},
    rendezvous,
};

/// How long an endpoint receives no calls after it refuses a connection. The kubelet's next probe
/// is expected to update the endpoint's readiness.
pub const REFUSED_BACKOFF: Duration = Duration::from_secs(1);

/// Settings for preferring nearby endpoints.
#[derive(Clone, Debug, Default)]
pub struct Locality {
    /// The node this process runs on.
    pub node: Option<Arc<str>>,
    /// The zone of this process. If unset, the zone is taken from an endpoint on the same node.
    pub zone: Option<Arc<str>>,
    /// The load difference at which calls go to a farther endpoint. A farther endpoint is chosen if
    /// every nearer endpoint has this many more calls in flight. From near to far, the tiers are:
    /// same node, same zone, elsewhere.
    pub spill: u32,
}

/// Why no endpoint can be chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unavailable {
    /// No endpoint is ready.
    Empty,
    /// No endpoint has a handler for the event.
    NoHandler,
    /// No endpoint is ready, and those that are starting do not accept connections yet.
    Starting {
        /// The earliest time at which one of the endpoints may be tried again.
        until: Instant,
    },
    /// All ready endpoints have recently refused a connection.
    Refusing {
        /// The earliest time at which one of the endpoints may be tried again.
        until: Instant,
    },
}

/// Number of endpoints in each state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Endpoints that can receive calls.
    pub ready: usize,
    /// Endpoints that are not ready or are failing their health checks.
    pub unready: usize,
    /// Endpoints that are terminating.
    pub terminating: usize,
}

/// The endpoints, ordered by destination.
#[derive(Debug)]
pub struct Pool {
    locality: Locality,
    members: Vec<Member>,
    next: usize,
    checked: bool,
}

#[derive(Debug)]
struct Member {
    endpoint: Endpoint,
    hash: u64,
    distance: u32,
    outstanding: u32,
    healthy: bool,
    refused_until: Option<Instant>,
}

// === impl Pool ===

impl Pool {
    /// Creates an empty pool. If `checked` is true, an endpoint receives calls only after a
    /// successful health check (see [`set_health`](Self::set_health)).
    pub fn new(locality: Locality, checked: bool) -> Self {
        Self {
            locality,
            members: Vec::new(),
            next: 0,
            checked,
        }
    }

    /// Replaces the endpoints. Endpoints that remain keep their load, health and backoff.
    pub fn update(&mut self, mut endpoints: Vec<Endpoint>) {
        endpoints.sort_by_key(|endpoint| endpoint.destination);
        let zone = self.zone(&endpoints);
        let mut before = std::mem::take(&mut self.members);
        self.members = endpoints
            .into_iter()
            .map(|endpoint| {
                let distance = self.locality.distance(zone.as_deref(), &endpoint);
                let known = before
                    .iter()
                    .position(|member| member.endpoint.destination == endpoint.destination)
                    .map(|index| before.swap_remove(index));
                Member::new(endpoint, distance, known, !self.checked)
            })
            .collect();
        self.place_tunnels();
    }

    /// Gives tunnels the distance of the nearest ready pod. A client would otherwise receive calls
    /// only when the pods are overloaded.
    fn place_tunnels(&mut self) {
        let ready = |member: &&Member| member.endpoint.state == State::Ready;
        let nearest = self
            .members
            .iter()
            .filter(ready)
            .map(|member| member.distance)
            .min();
        for member in &mut self.members {
            if member.endpoint.destination.is_tunnel() {
                member.distance = nearest.unwrap_or(member.distance);
            }
        }
    }

    fn zone(&self, endpoints: &[Endpoint]) -> Option<Arc<str>> {
        let on_this_node =
            |endpoint: &&Endpoint| endpoint.node.is_some() && endpoint.node == self.locality.node;
        let configured = self.locality.zone.clone();
        configured.or_else(|| endpoints.iter().find(on_this_node)?.zone.clone())
    }

    /// Chooses an endpoint for a call, and increments that endpoint's count of calls in flight.
    ///
    /// First, a tier (same node, same zone or elsewhere) is chosen by distance and load (see
    /// [`Locality::spill`]). The idle endpoints in that tier are used round-robin. If none is idle,
    /// the endpoints with at most the average load are used instead.
    ///
    /// The pool does not simply choose the least busy endpoint. That rule would favor the endpoint
    /// that responded last. Under steady load, the same endpoint would get every call.
    ///
    /// # Errors
    /// Fails if no endpoint is ready, or all ready endpoints are refusing connections.
    pub fn choose(&mut self, now: Instant) -> Result<Destination, Unavailable> {
        self.choose_among(|_| true, now)
    }

    fn choose_among(
        &mut self,
        accepts: impl Fn(Destination) -> bool,
        now: Instant,
    ) -> Result<Destination, Unavailable> {
        let spill = self.locality.spill;
        let is_available =
            |member: &Member| member.takes_calls(now) && accepts(member.endpoint.destination);
        let available = || self.members.iter().filter(|member| is_available(member));
        let Some(cheapest) = available().min_by_key(|member| member.cost(spill)) else {
            return Err(self.unavailable(accepts));
        };
        let distance = cheapest.distance;
        let least = cheapest.outstanding;
        let tier = || available().filter(|member| member.distance == distance);
        let busy = tier().fold(0, |sum: u32, member| sum.saturating_add(member.outstanding));
        let average = busy.div_ceil(u32::try_from(tier().count()).unwrap_or(u32::MAX));
        let max_load = if least == 0 { 0 } else { average };
        let is_next = |member: &Member| {
            member.distance == distance && member.outstanding <= max_load && is_available(member)
        };
        let count = self.members.len();
        let index = (self.next..self.next + count)
            .map(|index| index % count)
            .find(|index| is_next(&self.members[*index]));
        // At least one member has no more than the average load, so the search always succeeds.
        let Some(index) = index else {
            return Err(self.unavailable(accepts));
        };
        Ok(self.take_turn(index))
    }

    /// Like [`Self::choose`], but only among the endpoints for which `accepts` is true. Chooses the
    /// least busy pod that is not ready if no endpoint is ready.
    ///
    /// # Errors
    /// Fails if there is no such pod either, or if all of them are refusing connections.
    pub(crate) fn choose_for_event(
        &mut self,
        accepts: impl Fn(Destination) -> bool,
        now: Instant,
    ) -> Result<Destination, Unavailable> {
        if self.members.iter().any(Member::is_ready) {
            return self.choose_among(accepts, now);
        }
        let starting = || self.members.iter().filter(|member| member.is_starting());
        starting().next().ok_or(Unavailable::Empty)?;
        let accepting = starting().filter(|member| accepts(member.endpoint.destination));
        let refused_until = |member: &Member| member.refused_until.filter(|until| *until > now);
        let best = accepting.min_by_key(|member| (refused_until(member), member.outstanding));
        let destination = best.ok_or(Unavailable::NoHandler)?.endpoint.destination;
        self.is_open(destination, now)?;
        self.begin(destination);
        Ok(destination)
    }

    /// Like [`Self::choose_for_event`], but chooses round-robin among the ready endpoints with the
    /// lowest `load`.
    pub(crate) fn choose_least(
        &mut self,
        accepts: impl Fn(Destination) -> bool,
        load: impl Fn(Destination) -> u32,
        now: Instant,
    ) -> Result<Destination, Unavailable> {
        let count = self.members.len();
        let least = (self.next..self.next + count)
            .map(|index| index % count)
            .filter(|index| self.members[*index].takes_calls(now))
            .filter(|index| accepts(self.members[*index].endpoint.destination))
            .min_by_key(|index| load(self.members[*index].endpoint.destination));
        match least {
            Some(index) => Ok(self.take_turn(index)),
            None => self.choose_for_event(accepts, now),
        }
    }

    fn take_turn(&mut self, index: usize) -> Destination {
        self.next = (index + 1) % self.members.len();
        let member = &mut self.members[index];
        member.outstanding += 1;
        member.endpoint.destination
    }

    fn unavailable(&self, accepts: impl Fn(Destination) -> bool) -> Unavailable {
        let ready = || self.members.iter().filter(|member| member.is_ready());
        let accepting = ready().filter(|member| accepts(member.endpoint.destination));
        match accepting.filter_map(|member| member.refused_until).min() {
            Some(until) => Unavailable::Refusing { until },
            None if ready().next().is_some() => Unavailable::NoHandler,
            None => Unavailable::Empty,
        }
    }

    /// Returns the pods that are not ready, unless an endpoint is ready.
    pub fn starting(&self) -> Vec<IpAddr> {
        if self.members.iter().any(Member::is_ready) {
            return Vec::new();
        }
        let starting = self.members.iter().filter(|member| member.is_starting());
        starting
            .filter_map(|member| member.endpoint.destination.ip())
            .collect()
    }

    /// Like [`Self::choose`], but chooses the endpoint with this IP address, in any state.
    ///
    /// # Errors
    /// Fails if there is no such endpoint, or if it recently refused a connection.
    pub fn choose_pod(&mut self, ip: IpAddr, now: Instant) -> Result<Destination, Unavailable> {
        let destination = self.destination_of(ip).ok_or(Unavailable::Empty)?;
        self.is_open(destination, now)?;
        self.begin(destination);
        Ok(destination)
    }

    /// Returns the endpoint that owns `key`, by rendezvous hashing over the ready endpoints that
    /// `may_host` accepts. If there are none, the endpoints that are not ready count, because an app's
    /// readiness probe may call one of its actors. Distance and load are ignored, so that every proxy
    /// chooses the same owner.
    ///
    /// # Errors
    /// Fails if there is no endpoint, or the owner recently refused a connection. A refused
    /// connection does not move the key to another endpoint.
    pub fn owner(
        &self,
        key: u64,
        may_host: impl Fn(Destination) -> bool,
        now: Instant,
    ) -> Result<Destination, Unavailable> {
        let members = self.members.iter();
        let hosts = members.filter(|member| {
            (member.is_ready() || member.is_starting()) && may_host(member.endpoint.destination)
        });
        // Only tunnels can have the same name. The oldest of them has the lowest ID.
        let owner = hosts.max_by_key(|member| {
            (
                member.is_ready(),
                rendezvous::weight(key, member.hash),
                Reverse(member.endpoint.destination),
            )
        });
        let destination = owner.ok_or(Unavailable::Empty)?.endpoint.destination;
        self.is_open(destination, now).map(|()| destination)
    }

    /// Returns the destination of the endpoint with this IP address, in any state.
    pub fn destination_of(&self, ip: IpAddr) -> Option<Destination> {
        let mut destinations = self
            .members
            .iter()
            .map(|member| member.endpoint.destination);
        destinations.find(|destination| destination.ip() == Some(ip))
    }

    /// Returns true if there are ready endpoints, and all of them have just refused a connection.
    pub fn is_refusing(&self, now: Instant) -> bool {
        let ready = || self.members.iter().filter(|member| member.is_ready());
        ready().next().is_some() && ready().all(|member| !member.takes_calls(now))
    }

    /// Checks whether the proxy is allowed to connect to `destination`. This check ignores the
    /// readiness of the endpoint.
    ///
    /// # Errors
    /// Fails if the endpoint recently refused a connection.
    pub fn is_open(&self, destination: Destination, now: Instant) -> Result<(), Unavailable> {
        let member = self
            .index(destination)
            .and_then(|index| self.members.get(index));
        match (member, member.and_then(|member| member.refused_until)) {
            (Some(member), Some(until)) if until > now && member.is_starting() => {
                Err(Unavailable::Starting { until })
            }
            (_, Some(until)) if until > now => Err(Unavailable::Refusing { until }),
            _ => Ok(()),
        }
    }

    /// Counts a new call to `destination`, regardless of the endpoint's readiness.
    pub fn begin(&mut self, destination: Destination) {
        if let Some(member) = self.member(destination) {
            member.outstanding += 1;
        }
    }

    /// Records that a call to `destination` has completed.
    pub fn end(&mut self, destination: Destination) {
        if let Some(member) = self.member(destination) {
            member.outstanding = member.outstanding.saturating_sub(1);
        }
    }

    /// Records a failed connection to `destination`, which then receives no calls for
    /// [`REFUSED_BACKOFF`].
    pub fn refused(&mut self, destination: Destination, now: Instant) {
        if let Some(member) = self.member(destination) {
            member.refused_until = Some(now + REFUSED_BACKOFF);
        }
    }

    /// Records the result of a health check of `destination`. Returns true if its health changed.
    pub fn set_health(&mut self, destination: Destination, healthy: bool) -> bool {
        self.member(destination)
            .is_some_and(|member| std::mem::replace(&mut member.healthy, healthy) != healthy)
    }

    /// Returns true if the pool has no endpoint, in any state.
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Returns true if the endpoint is in the pool, in any state.
    pub fn knows(&self, destination: Destination) -> bool {
        self.index(destination).is_some()
    }

    /// Returns the endpoints that are ready, including those that fail their health checks.
    pub fn ready(&self) -> Vec<Destination> {
        let ready = |member: &&Member| member.endpoint.state == State::Ready;
        let members = self.members.iter().filter(ready);
        members.map(|member| member.endpoint.destination).collect()
    }

    /// Returns the endpoints in which the app may be running: those that are ready, and pods that
    /// are starting.
    pub fn running(&self) -> Vec<Destination> {
        let endpoints = self.members.iter().map(|member| &member.endpoint);
        let running = endpoints.filter(|endpoint| match endpoint.state {
            State::Ready => true,
            State::Unready => !endpoint.destination.is_tunnel(),
            State::Terminating => false,
        });
        running.map(|endpoint| endpoint.destination).collect()
    }

    /// Returns true if a tunnel can receive calls.
    pub fn has_ready_tunnel(&self) -> bool {
        let mut ready = self.members.iter().filter(|member| member.is_ready());
        ready.any(|member| member.endpoint.destination.is_tunnel())
    }

    /// Returns the result for daprd's health check of the app. An app that is scaled to zero counts
    /// as healthy. daprd must keep receiving events, because these events scale the app up.
    pub fn app_is_healthy(&self) -> bool {
        let Counts { ready, .. } = self.counts();
        ready > 0 || self.ready().is_empty()
    }

    /// Returns the number of endpoints in each state.
    pub fn counts(&self) -> Counts {
        let mut counts = Counts::default();
        for member in &self.members {
            match member.endpoint.state {
                State::Terminating => counts.terminating += 1,
                State::Ready if member.healthy => counts.ready += 1,
                State::Ready | State::Unready => counts.unready += 1,
            }
        }
        counts
    }

    fn member(&mut self, destination: Destination) -> Option<&mut Member> {
        let index = self.index(destination)?;
        self.members.get_mut(index)
    }

    fn index(&self, destination: Destination) -> Option<usize> {
        let by_destination = |member: &Member| member.endpoint.destination;
        self.members
            .binary_search_by_key(&destination, by_destination)
            .ok()
    }
}

// === impl Member ===

impl Member {
    fn new(endpoint: Endpoint, distance: u32, known: Option<Self>, healthy: bool) -> Self {
        let hash = rendezvous::hash(&[&endpoint.name]);
        // An endpoint with the same address but a different name is a different pod.
        let known = known.filter(|known| known.endpoint.name == endpoint.name);
        // A pod that has become ready no longer refuses connections.
        let refused_until = known
            .as_ref()
            .filter(|known| known.endpoint.state == endpoint.state)
            .and_then(|known| known.refused_until);
        Self {
            endpoint,
            hash,
            distance,
            outstanding: known.as_ref().map_or(0, |known| known.outstanding),
            healthy: known.as_ref().map_or(healthy, |known| known.healthy),
            refused_until,
        }
    }

    fn is_ready(&self) -> bool {
        self.endpoint.state == State::Ready && self.healthy
    }

    /// Returns true for a pod that is not ready, but would get calls from a sidecar.
    fn is_starting(&self) -> bool {
        self.endpoint.state == State::Unready
            && self.healthy
            && !self.endpoint.destination.is_tunnel()
    }

    fn takes_calls(&self, now: Instant) -> bool {
        self.is_ready() && self.refused_until.is_none_or(|until| until <= now)
    }

    fn cost(&self, spill: u32) -> u32 {
        self.outstanding
            .saturating_add(self.distance.saturating_mul(spill))
    }
}

// === impl Locality ===

impl Locality {
    /// Returns the distance to an endpoint: 0 if it is on the same node, 1 if it is in the same
    /// zone, and 2 otherwise.
    fn distance(&self, zone: Option<&str>, endpoint: &Endpoint) -> u32 {
        if self.node.is_some() && self.node == endpoint.node {
            0
        } else if zone.is_some() && zone == endpoint.zone.as_deref() {
            1
        } else {
            2
        }
    }
}
