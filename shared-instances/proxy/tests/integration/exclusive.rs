//! Tests events that all instances receive. Only one instance may deliver such an event.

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
use trilby_proxy::{
    exclusive::{self, Bounds, Exclusive},
    metrics::Metrics,
};

use crate::{
    backend::{Backend, Reply, reply},
    client::{Caller, FullResponse, Http},
    setup::{ForwarderOptions, Forwarding, bare, forwarding, until},
};

const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/shop/leases";

/// The Lease of a shared instance, served by a fake API server.
#[derive(Clone)]
struct Store(watch::Sender<Value>);

/// A proxy instance that forwards to an app.
struct Instance {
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

impl Instance {
    async fn start(name: &str, server: &Backend, app: &Backend) -> Self {
        trilby_identity::install_crypto_provider();
        let bounds = Bounds {
            events: 10,
            event: Duration::from_secs(20),
        };
        let exclusive = Exclusive::new(name, String::new(), bounds, Metrics::default());
        let proxy = forwarding(ForwarderOptions {
            endpoints: bare(&[app.address]),
            exclusive: Some(exclusive.clone()),
            ..ForwarderOptions::default()
        })
        .await;
        let config = kube::Config::new(format!("http://{}", server.address).parse().unwrap());
        let api: Api<Lease> = Api::namespaced(Client::try_from(config).unwrap(), "shop");
        let draining = CancellationToken::new();
        let stopping = CancellationToken::new();
        let known = exclusive.clone();
        let name = "orders-shared".to_owned();
        let health = trilby_runtime::Health::default();
        let following = exclusive::follow(known, api, name, health, draining.clone(), stopping);
        Self {
            proxy,
            exclusive,
            draining,
            following: tokio::spawn(following),
        }
    }

    async fn leads(&self) {
        until("the instance is the leader", async || {
            self.exclusive.leads()
        })
        .await;
    }

    async fn wait_for_lease(&self) {
        until("the instance has read the Lease", async || {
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

impl Instance {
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
    let one = Instance::start("one", &server, &app).await;
    one.leads().await;
    let other = Instance::start("other", &server, &app).await;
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
    let one = Instance::start("one", &server, &app).await;
    one.leads().await;
    let other = Instance::start("other", &server, &app).await;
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
    let one = Instance::start("one", &server, &app).await;
    one.leads().await;
    let other = Instance::start("other", &server, &app).await;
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
    let one = Instance::start("one", &server, &app).await;
    one.leads().await;
    let other = Instance::start("other", &server, &app).await;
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
    let one = Instance::start("one", &dead, &app).await;
    // The exclusive bindings are unknown too, and a duplicate event is better than a lost one.
    assert_eq!(one.event("/every/second", &[]).await.status, 207);
}

fn subscribing(topic: &str) -> impl Future<Output = Backend> {
    let subscriptions = json!([{"pubsubname": "broker", "topic": topic, "route": "/in"}]);
    Backend::start(move |request: Request<Incoming>| {
        let subscriptions = subscriptions.to_string();
        async move {
            match request.uri().path() {
                "/dapr/subscribe" => reply(200, subscriptions),
                _ => reply(404, ""),
            }
        }
    })
}

impl Store {
    fn revision(&self) -> Option<String> {
        let lease = self.0.borrow();
        let revision = lease["metadata"]["annotations"]["trilby.dev/app-revision"].as_str();
        revision.map(str::to_owned)
    }
}

#[tokio::test]
async fn requests_restart_when_all_pods_change_subscriptions() {
    let (store, server) = Store::start().await;
    let old = subscribing("orders").await;
    let one = Instance::start("one", &server, &old).await;
    let get = async |path: &str| Caller::new(one.proxy.address, Http::One).get(path).await;
    let subscriptions = get("/dapr/subscribe").await;
    assert!(
        String::from_utf8_lossy(&subscriptions.body).contains("orders"),
        "daprd still receives the recorded response"
    );
    assert_eq!(get("/dapr/config").await.status, 404);

    // No restart is requested during a rollout, or after a rollout that changed nothing.
    let new = subscribing("refunds").await;
    let same = subscribing("orders").await;
    for app in [&[&old, &new][..], &[&same][..]] {
        let addresses: Vec<_> = app.iter().map(|app| app.address).collect();
        one.proxy.forwarder.set_endpoints(bare(&addresses));
        let polled = async || app.iter().all(|app| app.requests().len() >= 4);
        until("all pods are polled", polled).await;
    }
    assert_eq!(store.revision(), None);

    one.proxy.forwarder.set_endpoints(bare(&[new.address]));
    until("a restart is requested", async || {
        store.revision().is_some()
    })
    .await;
    let requested = store.revision();
    // Observing the same new configuration again does not request another restart.
    one.proxy.forwarder.set_endpoints(bare(&[old.address]));
    one.proxy.forwarder.set_endpoints(bare(&[new.address]));
    until("the new pod has been polled", async || {
        new.requests().len() >= 4
    })
    .await;
    assert_eq!(store.revision(), requested);
}

#[tokio::test]
async fn requests_restart_when_a_new_pod_accepts_a_binding() {
    let responding =
        |status, text: &'static str| Backend::start(move |_| async move { reply(status, text) });
    let (store, server) = Store::start().await;
    let old = responding(404, "on the old pod").await;
    let one = Instance::start("one", &server, &old).await;
    Caller::new(one.proxy.address, Http::One)
        .call("OPTIONS", "/binding", &[], "")
        .await;

    let same = responding(404, "on another pod").await;
    one.proxy.forwarder.set_endpoints(bare(&[same.address]));
    until("the pod is polled", async || same.requests().len() >= 2).await;
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert_eq!(store.revision(), None);

    one.proxy
        .forwarder
        .set_endpoints(bare(&[responding(200, "").await.address]));
    until("a restart is requested", async || {
        store.revision().is_some()
    })
    .await;
}
