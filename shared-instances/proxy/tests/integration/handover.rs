//! Tests of when the proxy lets daprd start, and when it stops daprd.

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use futures::{StreamExt, stream};
use rstest::rstest;
use tokio::{
    net::{TcpListener, TcpStream},
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use trilby_proxy::handover;
use trilby_proxy_core::endpoint::{Endpoint, State};

use crate::{
    backend::{Backend, echo, unused_address},
    client::{Caller, Http},
    setup::{DEADLINE, ForwarderOptions, bare, forwarder_for, forwarding, replicas, until},
};

const DELAY: Duration = Duration::from_millis(100);

#[tokio::test]
async fn stops_daprd_and_passes_its_callers_on_to_a_sidecar() {
    let daprd = Backend::echo().await;
    let pod = Backend::echo().await;
    let sidecar = Backend::echo().await;
    let own = IpAddr::from([127, 0, 0, 9]);
    let internal = SocketAddr::new(own, sidecar.address.port());
    let port_of_daprd = TcpListener::bind(internal).await.unwrap();
    let proxy = forwarder_for(&[]).await;
    let replicas = replicas(daprd.address, "token", Some(own), proxy.forwarder.clone());
    let terminating = Endpoint {
        state: State::Terminating,
        ..Endpoint::bare(pod.address)
    };
    let bound = stream::iter([bare(&[pod.address]), vec![terminating]]).chain(stream::pending());
    let sidecars = stream::iter([bare(&[sidecar.address])]);
    tokio::spawn(async move {
        handover::follow(&replicas, bound, sidecars, CancellationToken::new(), DELAY).await;
    });

    until("daprd must exit", async || !daprd.requests().is_empty()).await;
    assert_eq!(daprd.paths(), ["POST /v1.0/shutdown"]);
    let as_daprd = Caller::new(proxy.address, Http::One);
    assert_eq!(as_daprd.get("/last").await.status, 207);
    assert_eq!(pod.paths(), ["GET /last"]);

    drop(port_of_daprd);
    let is_open = async || TcpStream::connect(internal).await.is_ok();
    until("the proxy has the port", is_open).await;
    Caller::new(internal, Http::Two).get("/late").await;
    assert_eq!(sidecar.paths(), ["GET /late"]);
}

#[tokio::test]
async fn daprd_starts_only_when_a_bound_pod_listens() {
    let sidecar = Backend::echo().await;
    let proxy = forwarder_for(&[]).await;
    let replicas = replicas(unused_address().await, "token", None, proxy.forwarder);
    let address = unused_address().await;
    let starting = Endpoint {
        state: State::Unready,
        ..Endpoint::bare(address)
    };
    let bound = stream::iter([vec![starting]]).chain(stream::pending());
    let sidecars = stream::iter([bare(&[sidecar.address])]);
    let may_start = CancellationToken::new();
    let token = may_start.clone();
    tokio::spawn(async move { handover::follow(&replicas, bound, sidecars, token, DELAY).await });

    sleep(Duration::from_millis(300)).await;
    assert!(!may_start.is_cancelled());
    let _pod = Backend::at(address, echo).await;
    until("daprd may start", async || may_start.is_cancelled()).await;
}

/// `patience` is the time after which daprd cancels the event.
#[rstest]
#[case::overdue(&[], DELAY, DEADLINE, 1)]
#[case::canceled_by_daprd(&[], DEADLINE, DELAY, 1)]
#[case::pod_never_listens(&[State::Unready], DELAY, DEADLINE, 1)]
#[case::pod_may_still_start(&[State::Unready], DEADLINE, DEADLINE, 0)]
#[tokio::test]
async fn restarts_daprd_once_if_no_pod_listens_for_its_events(
    #[case] pods: &[State],
    #[case] hold: Duration,
    #[case] patience: Duration,
    #[case] restarts: usize,
) {
    let daprd = Backend::echo().await;
    let options = ForwarderOptions {
        hold,
        ..ForwarderOptions::default()
    };
    let proxy = forwarding(options).await;
    let replicas = replicas(daprd.address, "token", None, proxy.forwarder.clone());
    let closed = Endpoint::bare(unused_address().await);
    let in_state = |state: &State| Endpoint {
        state: *state,
        ..closed.clone()
    };
    let pods: Vec<_> = pods.iter().map(in_state).collect();
    proxy.forwarder.set_endpoints(pods.clone());
    let bound = stream::iter([pods]).chain(stream::pending());
    tokio::spawn(async move {
        let may_start = CancellationToken::new();
        handover::follow(&replicas, bound, stream::pending(), may_start, DELAY).await;
    });
    for path in ["/orders", "/job/nightly"] {
        let as_daprd = Caller::new(proxy.address, Http::One);
        tokio::spawn(async move { timeout(patience, as_daprd.call("POST", path, &[], "")).await });
    }

    until("daprd exits", async || daprd.requests().len() >= restarts).await;
    sleep(4 * DELAY).await;
    assert_eq!(daprd.paths(), vec!["POST /v1.0/shutdown"; restarts]);
}
