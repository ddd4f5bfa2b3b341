//! Converts the `EndpointSlice`s of a Service to endpoints.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use k8s_openapi::api::discovery::v1::{
    Endpoint as Listed, EndpointConditions, EndpointPort, EndpointSlice,
};
use trilby_model::shared::RELAY;

use crate::endpoint::{Endpoint, State};

/// The endpoints of one Service, keyed by slice name.
#[derive(Debug)]
pub struct Slices {
    port: Option<u16>,
    slices: BTreeMap<String, Vec<Endpoint>>,
}

// === impl Slices ===

impl Slices {
    /// Creates an empty set. Endpoints use `port`, or their slice's first port if `port` is `None`.
    /// A pod with a relay is called on the relay's port.
    pub fn new(port: Option<u16>) -> Self {
        Self {
            port,
            slices: BTreeMap::new(),
        }
    }

    /// Adds or updates a slice.
    pub fn apply(&mut self, slice: &EndpointSlice) {
        let endpoints = endpoints(slice, self.port);
        self.slices.insert(name(slice), endpoints);
    }

    /// Removes a slice.
    pub fn delete(&mut self, slice: &EndpointSlice) {
        self.slices.remove(&name(slice));
    }

    /// Replaces all slices.
    pub fn reset(&mut self, slices: &[EndpointSlice]) {
        self.slices.clear();
        for slice in slices {
            self.apply(slice);
        }
    }

    /// Returns the endpoints without duplicates. A dual-stack pod is listed only with its IPv4
    /// address. Listing both addresses would give the pod twice its share of calls.
    pub fn endpoints(&self) -> Vec<Endpoint> {
        let all = || self.slices.values().flatten();
        let by_ipv4: BTreeSet<&str> = all()
            .filter(|endpoint| endpoint.address.is_ipv4())
            .map(|endpoint| &*endpoint.name)
            .collect();
        let counts =
            |endpoint: &&Endpoint| endpoint.address.is_ipv4() || !by_ipv4.contains(&*endpoint.name);
        // An address can briefly appear in two slices while it moves between them.
        let by_address: BTreeMap<SocketAddr, Endpoint> = all()
            .filter(counts)
            .map(|endpoint| (endpoint.address, endpoint.clone()))
            .collect();
        by_address.into_values().collect()
    }
}

fn name(slice: &EndpointSlice) -> String {
    slice.metadata.name.clone().unwrap_or_default()
}

fn endpoints(slice: &EndpointSlice, port: Option<u16>) -> Vec<Endpoint> {
    let ports = slice.ports.as_deref().unwrap_or_default();
    // Kubernetes puts the pods that have the relay's named port into slices of their own.
    let relay = ports
        .iter()
        .find(|port| port.name.as_deref() == Some(RELAY));
    let port = relay.and_then(number).or(port);
    let Some(port) = port.or_else(|| ports.iter().find_map(number)) else {
        return Vec::new();
    };
    let listed = slice.endpoints.iter();
    listed.filter_map(|listed| endpoint(listed, port)).collect()
}

fn number(port: &EndpointPort) -> Option<u16> {
    port.port.and_then(|port| u16::try_from(port).ok())
}

/// Converts an entry of an `EndpointSlice` to an endpoint. The entry's addresses are
/// interchangeable, so the first one is used.
fn endpoint(listed: &Listed, port: u16) -> Option<Endpoint> {
    let ip: IpAddr = listed.addresses.first()?.parse().ok()?;
    let address = SocketAddr::new(ip, port);
    let pod = listed.target_ref.as_ref().and_then(|pod| pod.name.clone());
    let text = |text: &Option<String>| text.as_deref().map(Arc::from);
    Some(Endpoint {
        address,
        name: pod.unwrap_or_else(|| address.to_string()).into(),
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
