//! Tests how connected clients share calls with the app's pods.

use std::{collections::BTreeSet, time::Instant};

use trilby_crds::shared_instance::Client;
use trilby_proxy_core::{
    access::ActorTypes,
    app_config_drift::{AppConfigDrift, Digest, deciding, expects_client},
    endpoint::{Destination, Endpoint},
    pool::{Locality, Pool},
    tunnels::{TooManyTunnels, Tunnels},
};

use crate::pool::address;

fn pod() -> Endpoint {
    Endpoint {
        node: Some("here".into()),
        ..Endpoint::bare(address(1))
    }
}

fn client(name: &str, replaces_pods: bool) -> Client {
    Client {
        name: name.to_owned(),
        key: None,
        replaces_pods,
        ready: true,
    }
}

fn pool(tunnels: &Tunnels, pods: &[Endpoint]) -> Pool {
    let locality = Locality {
        node: Some("here".into()),
        zone: None,
        spill: 8,
    };
    let mut pool = Pool::new(locality, false);
    pool.update(tunnels.endpoints(pods));
    pool
}

#[expect(
    clippy::disallowed_methods,
    reason = "no endpoint is backing off, so any time will do"
)]
fn now() -> Instant {
    Instant::now()
}

/// Returns the endpoints that receive some of ten consecutive calls.
fn receivers(tunnels: &Tunnels) -> BTreeSet<Destination> {
    let mut pool = pool(tunnels, &[pod()]);
    let call = |_| {
        let address = pool.choose(now()).unwrap();
        pool.end(address);
        address
    };
    (0..10).map(call).collect()
}

#[test]
fn client_shares_calls_with_a_pod_on_the_same_node() {
    let mut tunnels = Tunnels::default();
    let (tunnel, _) = tunnels
        .open(client("desk", false), "1", ActorTypes::All)
        .unwrap();
    assert_eq!(
        receivers(&tunnels),
        [pod().destination, tunnel.into()].into()
    );
}

#[test]
fn client_replaces_pods_only_while_it_is_ready() {
    let mut tunnels = Tunnels::default();
    let (beside, _) = tunnels
        .open(client("other", false), "1", ActorTypes::All)
        .unwrap();
    let (tunnel, _) = tunnels
        .open(client("desk", true), "2", ActorTypes::All)
        .unwrap();
    assert_eq!(receivers(&tunnels), [tunnel.into()].into());
    tunnels.set_ready(tunnel, false);
    assert_eq!(
        receivers(&tunnels),
        [pod().destination, beside.into()].into()
    );
}

#[test]
fn second_client_with_the_same_name_gets_a_number_and_no_actors() {
    let mut tunnels = Tunnels::default();
    let (first, _) = tunnels
        .open(client("desk", false), "1", ActorTypes::All)
        .unwrap();
    let (second, name) = tunnels
        .open(client("desk", false), "2", ActorTypes::All)
        .unwrap();
    assert_eq!(name, "desk-2");
    assert!(receivers(&tunnels).is_superset(&[first.into(), second.into()].into()));
    let pool = pool(&tunnels, &[]);
    assert!((0..100).all(|actor| pool.owner(actor, |_| true, now()) == Ok(first.into())));
}

#[test]
fn only_the_same_credentials_replace_a_session_or_use_up_tunnels() {
    let mut tunnels = Tunnels::default();
    let with_key = || Client {
        key: Some("laptop".to_owned()),
        ..client("desk", false)
    };
    let (stale, _) = tunnels
        .open(client("desk", false), "0", ActorTypes::All)
        .unwrap();
    for session in 0..10 {
        tunnels
            .open(with_key(), &session.to_string(), ActorTypes::All)
            .unwrap();
    }
    assert_eq!(
        tunnels.open(with_key(), "10", ActorTypes::All),
        Err(TooManyTunnels)
    );
    assert!(tunnels.is_open(stale));
    assert_eq!(
        tunnels
            .open(client("desk", false), "0", ActorTypes::All)
            .unwrap()
            .1,
        "desk"
    );
    assert!(!tunnels.is_open(stale));
}

#[test]
fn client_changes_the_configuration_only_without_ready_pods() {
    let (tunnel, _) = Tunnels::default()
        .open(client("desk", false), "1", ActorTypes::All)
        .unwrap();
    let tunnel = Destination::Tunnel(tunnel);
    assert_eq!(
        deciding(vec![pod().destination, tunnel]),
        [pod().destination]
    );
    let mut drift = AppConfigDrift::default();
    drift.record_daprd("subscribe", Digest::UNANSWERED);
    for (endpoint, expected) in [(tunnel, true), (pod().destination, false)] {
        drift.record_endpoint(endpoint, "subscribe", Digest::of_http(404, b""));
        let revision = drift
            .drift(&deciding(vec![endpoint]))
            .unwrap()
            .next_revision("");
        assert_eq!(expects_client(&revision), expected);
    }
}

#[test]
fn deeply_nested_configuration_does_not_overflow_the_stack() {
    // Each level is field 1, with a three-byte length that covers all following levels.
    let level = |inner: u32| {
        let byte = |shift: u32| u8::try_from((inner * 4) >> shift & 0x7f).unwrap();
        [0x0a, byte(0) | 0x80, byte(7) | 0x80, byte(14)]
    };
    let nested: Vec<u8> = (0..200_000).rev().flat_map(level).collect();
    assert_ne!(Digest::of_grpc(None, &nested), Digest::of_grpc(None, &[]));
}
