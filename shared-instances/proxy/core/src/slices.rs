//! Converts the `EndpointSlice`s of a Service to endpoints.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use k8s_openapi::api::discovery::v1::{
    Endpoint as Listed, EndpointConditions, EndpointPort, EndpointSlice,
};
use trilby_model::shared::{RELAY_PORT_NAME, RELEASED_RELAY_PORT_NAME};

use crate::endpoint::{Destination, Endpoint, State};

/// The endpoints of one Service, keyed by slice name.
#[derive(Debug)]
pub struct Slices {
    port: Option<u16>,
    /// True if the pods can have a relay. Replicas declare the same port for another purpose.
    has_relays: bool,
    by_name: BTreeMap<String, Vec<Endpoint>>,
    /// True if the only slice has been deleted, and is kept until another one appears.
    is_deleted: bool,
}

// === impl Slices ===

impl Slices {
    /// Creates an empty set. Endpoints use `port`, or their slice's first port if `port` is `None`.
    pub fn new(port: Option<u16>) -> Self {
        Self {
            port,
            has_relays: false,
            by_name: BTreeMap::new(),
            is_deleted: false,
        }
    }

    /// Like [`Self::new`], for the pods of the app. A pod with a relay is called on the relay's port.
    pub fn of_app(port: Option<u16>) -> Self {
        Self {
            has_relays: true,
            ..Self::new(port)
        }
    }

    /// Adds or updates a slice.
    pub fn apply(&mut self, slice: &EndpointSlice) {
        if std::mem::take(&mut self.is_deleted) {
            self.by_name.clear();
        }
        let endpoints = endpoints(slice, self.port, self.has_relays);
        self.by_name.insert(name(slice), endpoints);
    }

    /// Removes a slice, but keeps the last one. A Service without pods has an empty slice, so
    /// that deletion means that the Service itself is gone, while the pods still run.
    pub fn delete(&mut self, slice: &EndpointSlice) {
        let name = name(slice);
        if self.by_name.keys().eq([&name]) {
            self.is_deleted = true;
        } else {
            self.by_name.remove(&name);
        }
    }

    /// Replaces all slices.
    pub fn reset(&mut self, slices: &[EndpointSlice]) {
        self.by_name.clear();
        for slice in slices {
            self.apply(slice);
        }
    }

    /// Returns the endpoints without duplicates. A dual-stack pod is listed only with its IPv4
    /// address. Listing both addresses would give the pod twice its share of calls.
    pub fn endpoints(&self) -> Vec<Endpoint> {
        let all = || self.by_name.values().flatten();
        let is_ipv4 =
            |endpoint: &Endpoint| endpoint.destination.ip().is_some_and(|ip| ip.is_ipv4());
        let by_ipv4: BTreeSet<&str> = all()
            .filter(|endpoint| is_ipv4(endpoint))
            .map(|endpoint| &*endpoint.name)
            .collect();
        let counts = |endpoint: &&Endpoint| is_ipv4(endpoint) || !by_ipv4.contains(&*endpoint.name);
        // An address can briefly appear in two slices while it moves between them.
        let unique: BTreeMap<Destination, Endpoint> = all()
            .filter(counts)
            .map(|endpoint| (endpoint.destination, endpoint.clone()))
            .collect();
        unique.into_values().collect()
    }
}

fn name(slice: &EndpointSlice) -> String {
    slice.metadata.name.clone().unwrap_or_default()
}

fn endpoints(slice: &EndpointSlice, port: Option<u16>, has_relays: bool) -> Vec<Endpoint> {
    let ports = slice.ports.as_deref().unwrap_or_default();
    // Kubernetes puts the pods that declare a named port into slices of their own.
    let named = |name| {
        let mut ports = ports.iter();
        number(ports.find(|port| has_relays && port.name.as_deref() == Some(name))?)
    };
    let direct = named(RELEASED_RELAY_PORT_NAME).or(port);
    let direct = direct.or_else(|| ports.iter().find_map(number));
    let destination = |ip| match named(RELAY_PORT_NAME) {
        Some(relay) => Some(Destination::Relay(SocketAddr::new(ip, relay))),
        None => Some(Destination::Direct(SocketAddr::new(ip, direct?))),
    };
    let listed = slice.endpoints.iter();
    listed
        .filter_map(|listed| endpoint(listed, destination))
        .collect()
}

fn number(port: &EndpointPort) -> Option<u16> {
    port.port.and_then(|port| u16::try_from(port).ok())
}

/// Converts an entry of an `EndpointSlice` to an endpoint. The entry's addresses are
/// interchangeable, so the first one is used.
fn endpoint(
    listed: &Listed,
    destination: impl Fn(IpAddr) -> Option<Destination>,
) -> Option<Endpoint> {
    let ip: IpAddr = listed.addresses.first()?.parse().ok()?;
    let destination = destination(ip)?;
    let pod = listed.target_ref.as_ref().and_then(|pod| pod.name.clone());
    let text = |text: &Option<String>| text.as_deref().map(Arc::from);
    Some(Endpoint {
        destination,
        name: pod.unwrap_or_else(|| destination.to_string()).into(),
        node: text(&listed.node_name),
        zone: text(&listed.zone),
        state: state(listed.conditions.as_ref()),
    })
}

/// Converts endpoint conditions. Terminating takes precedence over ready, because a Service with
/// `publishNotReadyAddresses` reports terminating pods as ready.
fn state(conditions: Option<&EndpointConditions>) -> State {
    let terminating = conditions.and_then(|conditions| conditions.terminating);
    let ready = conditions.and_then(|conditions| conditions.ready);
    match (terminating, ready) {
        (Some(true), _) => State::Terminating,
        // The Kubernetes API defines an unknown condition as ready.
        (_, None | Some(true)) => State::Ready,
        (_, Some(false)) => State::Unready,
    }
}
