//! Tests that callers reach the app's sidecars through the address of a retired daprd.

use std::net::{IpAddr, SocketAddr};

use futures::{StreamExt, stream};
use tokio::net::{TcpListener, TcpStream};
use trilby_proxy::handover;
use trilby_proxy_core::endpoint::{Endpoint, State};

use crate::{
    backend::Backend,
    client::{Caller, Http},
    setup::{bare, forwarder_for, replicas, until},
};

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
    tokio::spawn(async move { handover::follow(&replicas, bound, sidecars).await });

    until("daprd must exit", async || !daprd.requests().is_empty()).await;
    assert_eq!(daprd.paths(), ["POST /v1.0/shutdown"]);
    let as_daprd = Caller::new(proxy.address, Http::One);
    assert_eq!(as_daprd.get("/last").await.status, 200);
    assert_eq!(pod.paths(), ["GET /last"]);

    drop(port_of_daprd);
    let is_open = async || TcpStream::connect(internal).await.is_ok();
    until("the proxy has the port", is_open).await;
    Caller::new(internal, Http::Two).get("/late").await;
    assert_eq!(sidecar.paths(), ["GET /late"]);
}
