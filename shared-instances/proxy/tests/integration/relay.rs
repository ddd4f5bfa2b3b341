//! Tests of the relay in a pod of the app.

use std::{net::SocketAddr, pin::pin, time::Duration};

use rstest::rstest;
use socket2::{SockFilter, SockRef};
use tokio::{
    net::{TcpListener, TcpStream},
    time::timeout,
};
use trilby_proxy::relay::Relay;

use crate::{
    backend::{Backend, echo, unused_address},
    client::{Caller, Http},
    setup::{no_max_age, port},
};

const CONNECT: Duration = Duration::from_secs(1);
const TOKEN: &str = "dapr-api-token";

fn serve(relay: Relay, http: Http) -> Caller {
    let listener = port(100);
    let caller = Caller::new(listener.address().unwrap(), http);
    tokio::spawn(relay.serve(listener, no_max_age()));
    caller
}

fn to_instance(instance: SocketAddr, http: Http) -> Caller {
    let token = Some("secret".parse().unwrap());
    let host = instance.ip().to_string();
    let relay = Relay::to_instance(&host, instance.port(), token, CONNECT);
    serve(relay, http)
}

#[rstest]
#[tokio::test]
async fn adds_the_api_token(#[values(Http::One, Http::Two)] http: Http) {
    let instance = Backend::echo().await;
    let caller = to_instance(instance.address, http);
    let response = caller.call("POST", "/v1.0/state/s", &[], "body").await;
    assert_eq!(response.body, "body");
    assert_eq!(instance.requests()[0].headers[TOKEN], "secret");
}

#[tokio::test]
async fn call_waits_for_an_instance_that_is_starting() {
    let address = unused_address().await;
    let caller = to_instance(address, Http::One);
    let start_later = async {
        tokio::time::sleep(Duration::from_millis(300)).await;
        Backend::at(address, echo).await
    };
    let (response, _instance) = tokio::join!(caller.call("POST", "/", &[], "body"), start_later);
    assert_eq!(response.body, "body");
}

/// Discards all packets for a socket, as if its node were unreachable.
fn cut_off(connection: &TcpStream) {
    /// The BPF program `ret #0`.
    const DROP_ALL: [SockFilter; 1] = [SockFilter::new(0x06, 0, 0, 0)];
    SockRef::from(connection).attach_filter(&DROP_ALL).unwrap();
}

/// All gRPC calls of an app share one connection, so they would all wait for the lost node.
#[tokio::test]
#[ignore = "needs root"]
async fn gives_up_a_replica_on_a_lost_node_but_not_after_a_brief_outage() {
    let replica = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let caller = to_instance(replica.local_addr().unwrap(), Http::Two);
    let mut call = pin!(caller.call("GET", "/", &[], ""));
    let connection = tokio::select! {
        _ = &mut call => panic!("the replica has not responded"),
        accepted = replica.accept() => accepted.unwrap().0,
    };
    cut_off(&connection);
    let during_brief_outage = timeout(Duration::from_secs(7), &mut call).await;
    assert!(during_brief_outage.is_err());
    let response = timeout(Duration::from_secs(18), call).await;
    assert_eq!(response.expect("the call is stuck").status, 502);
}

#[rstest]
#[case::right("app", &[(TOKEN, "app")], 207)]
#[case::wrong("app", &[(TOKEN, "other")], 401)]
#[case::missing("app", &[], 401)]
#[case::none_configured("", &[(TOKEN, "")], 401)]
#[tokio::test]
async fn only_the_instance_reaches_the_app(
    #[case] token: &str,
    #[case] headers: &[(&str, &str)],
    #[case] expected: u16,
) {
    let app = Backend::echo().await;
    let caller = serve(Relay::to_app(app.address, token, CONNECT), Http::One);
    assert_eq!(caller.call("GET", "/", headers, "").await.status, expected);
    assert_eq!(app.requests().len(), usize::from(expected == 207));
}
