//! Tests events that all replicas receive. Only one replica may deliver such an event.

use std::{sync::Arc, time::Duration};

use http::Request;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};
use k8s_openapi::api::coordination::v1::Lease;
use kube::{Api, Client};
use serde_json::{Value, json};
use tokio::{sync::watch, task::JoinHandle};
use tokio_stream::{StreamExt, wrappers::WatchStream};
use tokio_util::sync::CancellationToken;
use trilby_proxy::{exclusive::Exclusive, lease};

use crate::{
    backend::{Backend, Reply, reply},
    client::{Caller, FullResponse, Http},
    setup::{Forwarding, forwarder_for, until},
};

const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/shop/leases";

/// The Lease of a shared instance, served by a fake API server.
#[derive(Clone)]
struct Store(watch::Sender<Value>);

/// A replica that forwards to an app.
struct Replica {
    proxy: Forwarding,
    exclusive: Arc<Exclusive>,
    draining: CancellationToken,
    following: JoinHandle<()>,
}

impl Store {
    async fn start() -> (Self, Backend) {
        let lease = json!({
            "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
            "metadata": {
                "name": "orders-shared", "resourceVersion": "1",
                "annotations": {"trilby.dev/exclusive-bindings": r#"{"tick": "every/second"}"#},
            },
        });
        let store = Self(watch::Sender::new(lease));
        let serving = store.clone();
        let server = Backend::start(move |request: Request<Incoming>| {
            let store = serving.clone();
            async move { store.respond(request).await }
        });
        (store, server.await)
    }

    async fn respond(&self, request: Request<Incoming>) -> Reply {
        let (head, body) = request.into_parts();
        let query = head.uri.query().unwrap_or_default();
        if query.contains("watch=true") {
            let leases = WatchStream::new(self.0.subscribe());
            let events = leases.map(|lease| json!({"type": "MODIFIED", "object": lease}));
            let lines = events.map(|event| Ok(Frame::data(format!("{event}\n").into())));
            return http::Response::new(BodyExt::boxed(StreamBody::new(lines)));
        }
        if head.method == "PUT" {
            let body = body.collect().await.unwrap().to_bytes();
            return self.replace(serde_json::from_slice(&body).unwrap());
        }
        if head.uri.path().ends_with("/orders-shared") {
            return reply(200, self.0.borrow().to_string());
        }
        assert!(
            query.contains("fieldSelector=metadata.name%3Dorders-shared"),
            "{query}"
        );
        let list = json!({
            "apiVersion": "coordination.k8s.io/v1", "kind": "LeaseList",
            "metadata": {"resourceVersion": "1"}, "items": [*self.0.borrow()],
        });
        reply(200, list.to_string())
    }

    fn replace(&self, mut lease: Value) -> Reply {
        let mut written = None;
        self.0.send_if_modified(|known| {
            if known["metadata"]["resourceVersion"] != lease["metadata"]["resourceVersion"] {
                return false;
            }
            let version: u64 = known["metadata"]["resourceVersion"]
                .as_str()
                .unwrap()
                .parse()
                .unwrap();
            lease["metadata"]["resourceVersion"] = (version + 1).to_string().into();
            written = Some(lease.clone());
            *known = lease.clone();
            true
        });
        match written {
            Some(lease) => reply(200, lease.to_string()),
            None => reply(409, json!({"kind": "Status", "code": 409, "reason": "Conflict", "message": "", "status": "Failure"}).to_string()),
        }
    }
}

impl Replica {
    async fn start(name: &str, server: &Backend, app: &Backend) -> Self {
        trilby_identity::install_crypto_provider();
        let proxy = forwarder_for(&[app.address]).await;
        let exclusive = proxy.forwarder.exclusive().clone();
        let config = kube::Config::new(format!("http://{}", server.address).parse().unwrap());
        let api: Api<Lease> = Api::namespaced(Client::try_from(config).unwrap(), "shop");
        let draining = CancellationToken::new();
        let stopping = CancellationToken::new();
        let lease = "orders-shared".to_owned();
        let health = trilby_runtime::Health::default();
        let following = lease::follow(
            proxy.forwarder.clone(),
            api,
            lease,
            name.to_owned(),
            health,
            draining.clone(),
            stopping,
        );
        Self {
            proxy,
            exclusive,
            draining,
            following: tokio::spawn(following),
        }
    }

    async fn leads(&self) {
        until("the replica is the leader", async || self.exclusive.leads()).await;
    }

    async fn wait_for_lease(&self) {
        until("the replica has read the Lease", async || {
            !self.exclusive.bindings().is_empty()
        })
        .await;
    }

    async fn event(&self, path: &str, headers: &[(&str, &str)]) -> FullResponse {
        Caller::new(self.proxy.address, Http::One)
            .call("POST", path, headers, "{}")
            .await
    }
}

const GRPC: [(&str, &str); 2] = [("content-type", "application/grpc"), ("te", "trailers")];

impl Replica {
    async fn grpc_event(&self, message: &'static [u8]) -> FullResponse {
        let path = "/dapr.proto.runtime.v1.AppCallback/OnBindingEvent";
        Caller::new(self.proxy.address, Http::Two)
            .call("POST", path, &GRPC, message)
            .await
    }
}

#[tokio::test]
async fn leader_delivers_event_and_follower_acknowledges_it() {
    let (_, server) = Store::start().await;
    let app = Backend::echo().await;
    let one = Replica::start("one", &server, &app).await;
    one.leads().await;
    let other = Replica::start("other", &server, &app).await;
    other.wait_for_lease().await;
    let (from_one, from_other) = tokio::join!(
        one.event("/every/second", &[]),
        other.event("/every/second", &[])
    );
    assert_eq!(
        (from_one.status.as_u16(), from_other.status.as_u16()),
        (207, 200)
    );
    assert_eq!(app.paths(), ["POST /every/second"]);

    let message = b"\0\0\0\0\x06\x0a\x04tick";
    let (from_one, from_other) = tokio::join!(one.grpc_event(message), other.grpc_event(message));
    assert_eq!(
        &from_one.body[..],
        message,
        "the bytes buffered to read the binding name are still forwarded"
    );
    assert_eq!(
        (
            &from_other.body[..],
            from_other.trailers["grpc-status"].as_bytes()
        ),
        (&[0; 5][..], &b"0"[..])
    );
    assert_eq!(app.requests().len(), 2);
}

#[tokio::test]
async fn follower_delivers_other_requests() {
    let (_, server) = Store::start().await;
    let app = Backend::echo().await;
    let one = Replica::start("one", &server, &app).await;
    one.leads().await;
    let other = Replica::start("other", &server, &app).await;
    other.wait_for_lease().await;
    for (path, headers) in [
        ("/tick", &[][..]),
        ("/every/second", &[("dapr-caller-app-id", "shop")][..]),
        ("/every/second", &[("trilby-invoked", "1")][..]),
    ] {
        assert_eq!(other.event(path, headers).await.status, 207, "{path}");
    }
    let response = other.grpc_event(b"\0\0\0\0\x06\x0a\x04tock").await;
    assert_eq!(&response.body[..], b"\0\0\0\0\x06\x0a\x04tock");
    let requests = app.requests();
    assert_eq!(requests.len(), 4);
    assert!(
        requests
            .iter()
            .all(|request| !request.headers.contains_key("trilby-invoked"))
    );
}

#[tokio::test]
async fn next_leader_delivers_event_that_dead_leader_missed() {
    let (store, server) = Store::start().await;
    let app = Backend::echo().await;
    let one = Replica::start("one", &server, &app).await;
    one.leads().await;
    let other = Replica::start("other", &server, &app).await;
    other.wait_for_lease().await;
    // The leader dies without releasing the Lease, and receives no copy of the event.
    one.following.abort();
    assert_eq!(store.0.borrow()["spec"]["holderIdentity"], "one");
    let response = other.event("/every/second", &[]).await;
    assert_eq!(response.status, 207);
    assert!(other.exclusive.leads());
    assert_eq!(app.requests().len(), 1);
}

#[tokio::test]
async fn draining_leader_hands_over_immediately() {
    let (_, server) = Store::start().await;
    let app = Backend::echo().await;
    let one = Replica::start("one", &server, &app).await;
    one.leads().await;
    let other = Replica::start("other", &server, &app).await;
    other.wait_for_lease().await;
    one.draining.cancel();
    let started = std::time::Instant::now();
    other.leads().await;
    assert!(
        started.elapsed() < Duration::from_secs(3),
        "the handover does not wait for the Lease to expire"
    );
    assert!(!one.exclusive.leads());
    let paths = server.paths();
    assert!(
        paths
            .iter()
            .all(|path| path.starts_with(&format!("GET {LEASES}"))
                || *path == format!("PUT {LEASES}/orders-shared")),
        "{paths:?}"
    );
}

#[tokio::test]
async fn delivers_events_while_lease_is_unreadable() {
    let app = Backend::echo().await;
    let dead = Backend::start(async |_| reply(500, "")).await;
    let one = Replica::start("one", &dead, &app).await;
    // The exclusive bindings are unknown too, and a duplicate event is better than a lost one.
    assert_eq!(one.event("/every/second", &[]).await.status, 207);
}
