use std::net::SocketAddr;

use futures::StreamExt;
use http::{Request, Response};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio_stream::wrappers::WatchStream;
use trilby_proxy::endpoints;
use trilby_proxy_core::{endpoint::Endpoint, pool::Counts};

use crate::{
    backend::{Backend, Reply, reply, unused_address},
    setup::{forwarder_for, until},
};

const SLICES: &str = "/apis/discovery.k8s.io/v1/namespaces/shop/endpointslices";

fn slice(pods: &Value, version: u32) -> Value {
    json!({
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": { "name": "orders-1", "resourceVersion": version.to_string() },
        "addressType": "IPv4",
        "ports": [{ "port": 8080 }],
        "endpoints": pods,
    })
}

/// Starts a fake API server that lists the slice `first`, and sends `events` to watchers.
async fn api_server(first: Value, events: watch::Receiver<Value>) -> Backend {
    Backend::start(move |request: Request<Incoming>| {
        let first = first.clone();
        let events = events.clone();
        async move {
            if !request
                .uri()
                .query()
                .unwrap_or_default()
                .contains("watch=true")
            {
                let list = json!({
                    "apiVersion": "discovery.k8s.io/v1",
                    "kind": "EndpointSliceList",
                    "metadata": { "resourceVersion": "1" },
                    "items": [first],
                });
                return reply(200, list.to_string());
            }
            watched(events)
        }
    })
    .await
}

fn watched(events: watch::Receiver<Value>) -> Reply {
    let changes = WatchStream::from_changes(events);
    let lines = changes.map(|event| Ok(Frame::data(format!("{event}\n").into())));
    Response::new(BodyExt::boxed(StreamBody::new(lines)))
}

#[tokio::test]
async fn watches_endpoint_slices_of_service() {
    trilby_identity::install_crypto_provider();
    let both = json!([
        { "addresses": ["10.0.0.1"], "conditions": { "ready": true } },
        { "addresses": ["10.0.0.2"], "conditions": { "ready": false } },
    ]);
    let (event, events) = watch::channel(Value::Null);
    let server = api_server(slice(&both, 1), events).await;
    let config = kube::Config::new(format!("http://{}", server.address).parse().unwrap());
    let client = kube::Client::try_from(config).unwrap();
    let proxy = forwarder_for(&[]).await;
    let forwarder = proxy.forwarder.clone();
    let updates = endpoints::service_endpoints(
        client,
        "shop",
        "orders",
        trilby_proxy_core::slices::Slices::of_app(None),
    );
    tokio::spawn(updates.for_each(move |pods| {
        forwarder.set_endpoints(pods);
        std::future::ready(())
    }));
    let counts = async |ready, unready, terminating| {
        let counts = Counts {
            ready,
            unready,
            terminating,
        };
        until("the endpoint counts match", async || {
            proxy.forwarder.counts() == counts
        })
        .await;
    };
    counts(1, 1, 0).await;
    assert!(
        server
            .paths()
            .iter()
            .all(|path| path == &format!("GET {SLICES}"))
    );

    let changed = json!([
        { "addresses": ["10.0.0.1"], "conditions": { "ready": false, "terminating": true } },
        { "addresses": ["10.0.0.2"], "conditions": { "ready": true } },
        { "addresses": ["10.0.0.3"] },
    ]);
    until("the watch starts", async || server.requests().len() >= 2).await;
    event.send_replace(json!({ "type": "MODIFIED", "object": slice(&changed, 2) }));
    counts(2, 0, 1).await;
    let mut second = slice(&json!([{ "addresses": ["10.0.0.4"] }]), 3);
    second["metadata"]["name"] = "orders-2".into();
    event.send_replace(json!({ "type": "ADDED", "object": second }));
    counts(3, 0, 1).await;
    event.send_replace(json!({ "type": "DELETED", "object": slice(&changed, 4) }));
    counts(1, 0, 0).await;
}

#[tokio::test]
async fn resolves_a_host() {
    let port = unused_address().await.port();
    let host = format!("localhost:{port}").parse().unwrap();
    let mut updates = endpoints::host_endpoints(host, std::time::Duration::from_secs(1)).boxed();
    let loopback = Endpoint::bare(SocketAddr::from(([127, 0, 0, 1], port)));
    assert!(updates.next().await.unwrap().contains(&loopback));
}

#[rstest::rstest]
#[case::scheme("http://orders:80")]
#[case::no_port("orders")]
#[case::port_zero("orders:0")]
#[case::no_host(":80")]
fn rejects_invalid_host(#[case] text: &str) {
    assert!(text.parse::<endpoints::Host>().is_err());
}
