//! Tests the proxy together with the client of `trilby connect`.

use std::{collections::BTreeSet, net::SocketAddr, sync::Arc, time::Duration};

use rstest::rstest;
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
};
use trilby_connect::{LocalApp, Route, Session};
use trilby_proxy::{forwarder::Protocol, location::AppLocation};
use trilby_proxy_core::{endpoint::Endpoint, keys::Grant};
use trilby_tunnel::Hello;

use crate::{
    backend::{Backend, echo, reply, unused_address},
    client::{Caller, Http},
    hosted::{HTTP_APP, HostedProxy, grant},
    setup::{DEADLINE, ForwarderOptions, Forwarding, forwarder_for, forwarding, until},
};

pub(crate) async fn proxy(
    pod: &str,
    app: (AppLocation, Protocol),
    forwarding: &Forwarding,
) -> HostedProxy {
    let proxy = HostedProxy::start(pod, unused_address().await, app, forwarding);
    proxy.set_keys([grant("key")]);
    proxy
}

/// Runs a client until it fails, and returns its error.
pub(crate) async fn client(server: SocketAddr, app: SocketAddr, replace: bool) -> String {
    let variable = |name: &str| match name {
        "DAPR_API_TOKEN" => Some("key".to_owned()),
        _ => Some(format!("http://{server}")),
    };
    let hello = Hello {
        name: "desk".to_owned(),
        session: "1".to_owned(),
        replace,
        ..Hello::default()
    };
    let route = Route::with_key(variable).unwrap();
    let app = LocalApp::new(app.port(), Some("local")).unwrap();
    let Err(error) = Session::new(&route, &app, hello).run().await;
    error.to_string()
}

/// Runs `test` while `client` runs. The client is dropped afterward, as if it were killed.
pub(crate) async fn while_connected(
    client: impl Future<Output = String>,
    test: impl Future<Output = ()>,
) {
    tokio::select! {
        error = client => unreachable!("the client failed: {error}"),
        () = test => {}
    }
}

async fn named(name: &'static str) -> Backend {
    Backend::start(move |_| async move { reply(200, name) }).await
}

async fn until_served_by(daprd: &Caller, expected: &[&str]) {
    until(&format!("calls go to {expected:?}"), async || {
        let mut seen = BTreeSet::new();
        for _ in 0..6 {
            seen.insert(String::from_utf8(daprd.get("/who").await.body.into()).unwrap());
        }
        seen.iter().eq(expected)
    })
    .await;
}

#[rstest]
#[case(Http::One, Protocol::Http)]
#[case(Http::Two, Protocol::Grpc)]
#[tokio::test]
async fn delivers_a_held_call_with_the_local_token(#[case] http: Http, #[case] protocol: Protocol) {
    let forwarding = forwarder_for(&[]).await;
    let app = Backend::echo().await;
    let proxy = proxy("pod", (AppLocation::Clients, protocol), &forwarding).await;
    let body = vec![7; 3 << 20];
    while_connected(client(proxy.address, app.address, false), async {
        let headers = [
            ("dapr-api-token", "of-the-cluster"),
            ("x-kept", "yes"),
            ("te", "trailers"),
        ];
        let daprd = Caller::new(forwarding.address, http);
        let response = daprd
            .call("POST", "/events?a=b", &headers, body.clone())
            .await;
        assert!(response.status == 207 && response.body == body);
        assert_eq!(response.headers["x-kept"], "yes");
        assert_eq!(response.trailers["x-checksum"], "42");
    })
    .await;
    let received = &app.requests()[0].headers;
    assert_eq!(
        received
            .get_all("dapr-api-token")
            .iter()
            .collect::<Vec<_>>(),
        ["local"]
    );
    assert!(
        received
            .get("host")
            .is_none_or(|host| host.as_bytes().starts_with(b"localhost:"))
    );
}

#[rstest]
#[case(false, &["client", "pod"])]
#[case(true, &["client"])]
#[tokio::test]
async fn pods_take_over_when_the_port_closes_or_the_client_dies(
    #[case] replace: bool,
    #[case] expected: &[&str],
) {
    let pod = named("pod").await;
    let app = named("client").await;
    let forwarding = forwarder_for(&[pod.address]).await;
    let proxy = proxy("pod", HTTP_APP, &forwarding).await;
    let daprd = Caller::new(forwarding.address, Http::One);
    while_connected(client(proxy.address, app.address, replace), async {
        until_served_by(&daprd, expected).await;
        app.stop();
        until_served_by(&daprd, &["pod"]).await;
        Backend::at(app.address, async |_| reply(200, "client")).await;
        until_served_by(&daprd, expected).await;
    })
    .await;
    until_served_by(&daprd, &["pod"]).await;
    assert_eq!(
        forwarding.forwarder.report().subscribe().borrow().clients,
        []
    );
}

/// An invocation may not be safe to repeat, so only an event is sent again.
#[rstest]
#[case::event(&[], 207)]
#[case::invocation(&[("dapr-caller-app-id", "front")], 502)]
#[tokio::test]
async fn event_is_sent_again_if_its_tunnel_breaks(
    #[case] headers: &[(&str, &str)],
    #[case] status: u16,
) {
    let stuck = Backend::start(|_| std::future::pending()).await;
    let healthy = Backend::echo().await;
    let forwarding = forwarder_for(&[]).await;
    let proxy = proxy("pod", HTTP_APP, &forwarding).await;
    let daprd = Caller::new(forwarding.address, Http::One);
    let mut report = forwarding.forwarder.report().subscribe();
    let call = async {
        drop(report.wait_for(|report| !report.clients.is_empty()).await);
        daprd.call("POST", "/events", headers, "order 7").await
    };
    let clients = async {
        let has_request = until("the request arrives", async || !stuck.paths().is_empty());
        while_connected(client(proxy.address, stuck.address, false), has_request).await;
        client(proxy.address, healthy.address, false).await
    };
    while_connected(clients, async {
        let response = call.await;
        assert_eq!(response.status, status);
        assert_eq!(response.body == "order 7", status == 207);
    })
    .await;
}

#[tokio::test]
async fn event_for_a_route_that_the_client_lacks_is_not_discarded() {
    let forwarding = forwarder_for(&[]).await;
    let app = Backend::start(async |_| reply(404, "")).await;
    let proxy = proxy("pod", HTTP_APP, &forwarding).await;
    while_connected(client(proxy.address, app.address, false), async {
        let daprd = Caller::new(forwarding.address, Http::One);
        assert_eq!(daprd.call("POST", "/events", &[], "").await.status, 503);
        let invocation = [("dapr-caller-app-id", "front")];
        assert_eq!(
            daprd.call("POST", "/events", &invocation, "").await.status,
            404
        );
    })
    .await;
}

#[tokio::test]
async fn revocation_closes_the_tunnel_and_stops_the_client() {
    let forwarding = forwarder_for(&[]).await;
    let app = Backend::echo().await;
    let proxy = proxy("pod", HTTP_APP, &forwarding).await;
    let revoke = async {
        Caller::new(forwarding.address, Http::One)
            .get("/first")
            .await;
        proxy.set_keys([]);
    };
    let (error, ()) = tokio::join!(client(proxy.address, app.address, false), revoke);
    assert!(error.contains("missing or invalid"), "{error}");
    assert_eq!(forwarding.forwarder.counts().ready, 0);
}

#[rstest]
#[case(HTTP_APP, false, "set spec.receive")]
#[case((AppLocation::Host("a.example:8080".parse().unwrap()), Protocol::Http), true, "calls go to a.example:8080")]
#[tokio::test]
async fn refusal_says_what_to_change(
    #[case] app: (AppLocation, Protocol),
    #[case] receives: bool,
    #[case] expected: &str,
) {
    let proxy = proxy("pod", app, &forwarder_for(&[]).await).await;
    proxy.set_keys([Grant {
        receives,
        ..grant("key")
    }]);
    let error = client(proxy.address, unused_address().await, false).await;
    assert!(error.contains(expected), "{error}");
}

#[tokio::test]
async fn client_opens_one_tunnel_to_each_pod_behind_a_load_balancer() {
    let app = Backend::start(echo).await;
    let mut pods = Vec::new();
    for name in ["a", "b", "c"] {
        let forwarding = forwarder_for(&[]).await;
        let proxy = proxy(name, HTTP_APP, &forwarding).await;
        let ready = ["a", "b", "c"].map(|name| Endpoint {
            name: name.into(),
            ..Endpoint::bare(app.address)
        });
        proxy.hosted.peers().set(&ready);
        pods.push((forwarding, proxy));
    }
    let balancer = balancer([0, 0, 1, 0, 1, 2].map(|pod| pods[pod].1.address)).await;
    while_connected(client(balancer, app.address, false), async {
        for (forwarding, _) in &pods {
            assert_eq!(
                Caller::new(forwarding.address, Http::One)
                    .get("/")
                    .await
                    .status,
                207
            );
            assert_eq!(
                forwarding
                    .forwarder
                    .report()
                    .subscribe()
                    .borrow()
                    .clients
                    .len(),
                1
            );
        }
    })
    .await;
}

/// Starts a TCP load balancer that sends its first connections to these addresses, in this order.
async fn balancer(backends: [SocketAddr; 6]) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        for backend in backends {
            let (mut client, _) = listener.accept().await.unwrap();
            let mut server = TcpStream::connect(backend).await.unwrap();
            tokio::spawn(async move { copy_bidirectional(&mut client, &mut server).await });
        }
    });
    address
}

#[tokio::test]
async fn startup_request_waits_for_an_expected_client_but_not_forever() {
    let waiting = async |wait| {
        let options = ForwarderOptions {
            location: AppLocation::Clients,
            client_wait: wait,
            hold: Duration::from_hours(1),
            ..ForwarderOptions::default()
        };
        forwarding(options).await
    };
    let alone = Caller::new(waiting(Duration::from_millis(50)).await.address, Http::One);
    for (method, path) in [("GET", "/dapr/config"), ("OPTIONS", "/binding")] {
        assert_eq!(alone.call(method, path, &[], "").await.status, 503);
    }
    let forwarding = waiting(DEADLINE).await;
    let app = Backend::echo().await;
    let proxy = proxy("pod", HTTP_APP, &forwarding).await;
    while_connected(client(proxy.address, app.address, false), async {
        let daprd = Caller::new(forwarding.address, Http::One);
        assert_eq!(daprd.get("/dapr/subscribe").await.status, 207);
    })
    .await;
}

#[tokio::test]
async fn client_hosts_only_the_actor_types_of_its_key() {
    let pod = named("pod").await;
    let config = r#"{"entities":["allowed","foreign"]}"#;
    let app = named(config).await;
    let forwarding = forwarder_for(&[pod.address]).await;
    let proxy = proxy("pod", HTTP_APP, &forwarding).await;
    let actor_types = Arc::new(["allowed".to_owned()].into());
    proxy.set_keys([Grant {
        actor_types,
        ..grant("key")
    }]);
    let daprd = Caller::new(forwarding.address, Http::One);
    let hosts = async |actor_type: &str| {
        let mut seen = BTreeSet::new();
        for id in 0..40 {
            let path = format!("/actors/{actor_type}/{id}/method/m");
            seen.insert(daprd.call("PUT", &path, &[], "").await.body);
        }
        seen.len()
    };
    while_connected(client(proxy.address, app.address, false), async {
        until_served_by(&daprd, &["pod", config]).await;
        assert_eq!(hosts("allowed").await, 2);
        assert_eq!(hosts("foreign").await, 1);
        forwarding.forwarder.set_endpoints(Vec::new());
        assert_eq!(
            daprd.get("/dapr/config").await.body,
            r#"{"entities":["allowed"]}"#
        );
    })
    .await;
}

#[tokio::test]
async fn pods_get_the_app_token_and_clients_do_not() {
    let pod = Backend::echo().await;
    let app = Backend::echo().await;
    let options = ForwarderOptions {
        app_token: Some("of-the-cluster"),
        ..ForwarderOptions::default()
    };
    let forwarding = forwarding(options).await;
    let proxy = proxy("pod", HTTP_APP, &forwarding).await;
    let daprd = Caller::new(forwarding.address, Http::One);
    while_connected(client(proxy.address, app.address, false), async {
        daprd.get("/").await;
    })
    .await;
    assert_eq!(app.requests()[0].headers["dapr-api-token"], "local");
    let endpoint = trilby_proxy_core::endpoint::Endpoint::bare(pod.address);
    forwarding.forwarder.set_endpoints(vec![endpoint]);
    until("the pod receives a call", async || {
        daprd
            .call("GET", "/", &[("dapr-api-token", "forged")], "")
            .await;
        !pod.requests().is_empty()
    })
    .await;
    assert_eq!(
        pod.requests()[0].headers["dapr-api-token"],
        "of-the-cluster"
    );
}
