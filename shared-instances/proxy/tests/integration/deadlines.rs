//! Tests that the expiry of a gRPC call's deadline does not become an error that clients retry.

use std::net::SocketAddr;

use rstest::rstest;
use tokio::net::TcpListener;

use crate::{
    client::{Caller, Http},
    relay::{to_app, to_daprd},
    setup::{forwarder_for, guarding, no_max_age, open_guard},
};

/// Starts a server that resets each stream with `reason`.
async fn resetting(reason: h2::Reason) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(async move {
                let mut connection = h2::server::handshake(client).await.unwrap();
                while let Some(Ok((_, mut response))) = connection.accept().await {
                    response.send_reset(reason);
                }
            });
        }
    });
    address
}

#[rstest]
#[case::deadline_exceeded(h2::Reason::CANCEL, "4")]
#[case::unavailable(h2::Reason::INTERNAL_ERROR, "14")]
#[tokio::test]
async fn only_a_canceled_call_has_expired(#[case] reason: h2::Reason, #[case] status: &str) {
    let server = resetting(reason).await;
    let forwarder = forwarder_for(&[server]).await;
    let guard = guarding(open_guard(), server, no_max_age()).await;
    let relayed = to_app(server).await;
    for proxy in [forwarder.address, guard, relayed, to_daprd(server)] {
        let headers = [("content-type", "application/grpc")];
        let caller = Caller::new(proxy, Http::Two);
        let response = caller.call("POST", "/a.Service/Slow", &headers, "").await;
        assert_eq!(response.headers["grpc-status"], status);
    }
}
