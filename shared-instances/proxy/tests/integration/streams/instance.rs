//! A relay and two replicas, whose daprds the test plays.

use std::{
    future::{pending, ready},
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicU16, Ordering::SeqCst},
    },
};

use futures::future::Either;
use http::Request;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::{
    sync::mpsc::{UnboundedReceiver, unbounded_channel},
    time::timeout,
};
use trilby_net::Listener;
use trilby_proxy::{
    forwarder::{Forwarder, PodChannel},
    heartbeats::Heartbeats,
    relay::Inbound,
    replicas::Replicas,
    server::ConnectionLifetime,
    tls::Role,
};
use trilby_proxy_core::endpoint::{Destination, Endpoint};
use trilby_test_process::free_ports;

use super::wire::End;
use crate::{
    backend::{Backend, reply},
    client::{Caller, Http},
    relay::{KEYS, channel, keys, outbound_of, serve_relays},
    setup::{DEADLINE, ForwarderOptions, bare, forwarding, no_max_age, port, replicas, until},
};

/// Ways in which a replica goes away.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Fate {
    Drain,
    Crash,
}

pub(super) struct Replica {
    pub(super) daprd: Backend,
    pub(super) router: Arc<Replicas>,
    /// The address at which daprd calls the app.
    pub(super) forwarder: SocketAddr,
    pub(super) forwarding: Arc<Forwarder>,
    pub(super) lifetime: ConnectionLifetime,
    calls: UnboundedReceiver<End>,
    /// The status of daprd's health endpoint.
    pub(super) health: Arc<AtomicU16>,
}

pub(super) struct Instance {
    pub(super) old: Replica,
    pub(super) new: Replica,
    pub(super) relay: SocketAddr,
    /// The items that both daprds return over HTTP.
    pub(super) store: Arc<Mutex<Value>>,
    /// The path and the body of each request to the app.
    pub(super) posted: UnboundedReceiver<(String, Value)>,
}

impl Instance {
    pub(super) async fn start() -> Self {
        let (post, posted) = unbounded_channel();
        let app = Backend::start(move |request: Request<Incoming>| {
            let post = post.clone();
            async move {
                let path = request.uri().path().to_owned();
                let body = request.collect().await.unwrap().to_bytes();
                if let Ok(body) = serde_json::from_slice(&body) {
                    post.send((path, body)).unwrap();
                }
                reply(200, "")
            }
        });
        let app = channel(app.await.address);
        let app = Inbound::new(app, keys(KEYS, Role::Relay));
        let listener = port(100);
        let pod = listener.address().unwrap();
        tokio::spawn(app.clone().serve(listener, no_max_age()));

        let [number] = free_ports().unwrap();
        let pods = [31, 32].map(|host| SocketAddr::from(([127, 0, 0, host], number)));
        let store = Arc::<Mutex<Value>>::default();
        let instance = Self {
            old: Replica::start("old", pods[0], pod, &store).await,
            new: Replica::start("new", pods[1], pod, &store).await,
            relay: outbound_of(app, pods[0], ""),
            store,
            posted,
        };
        instance.old.router.set_pods(bare(&pods));
        instance.old.health.store(204, SeqCst);
        let caller = Caller::new(instance.relay, Http::One);
        assert_eq!(caller.get("/v1.0/healthz/outbound").await.status, 204);
        instance
    }

    /// Replaces the old replica, and waits until the relay calls the new one.
    pub(super) async fn replace(&self, fate: Fate) {
        self.new.health.store(204, SeqCst);
        match fate {
            Fate::Drain => self.old.lifetime.draining.cancel(),
            Fate::Crash => self.old.daprd.stop(),
        }
        let caller = Caller::new(self.relay, Http::One);
        let has_moved = async || caller.get("/subscribe").await.body == r#"{"id":"new"}"#;
        until("the relay calls the new replica", has_moved).await;
    }
}

impl Replica {
    async fn start(
        name: &'static str,
        address: SocketAddr,
        pod: SocketAddr,
        store: &Arc<Mutex<Value>>,
    ) -> Self {
        let (accepted, calls) = unbounded_channel();
        let health = Arc::new(AtomicU16::new(500));
        let status = health.clone();
        let store = store.clone();
        let daprd = Backend::start(move |request: Request<Incoming>| {
            Either::Right(ready(
                match request.uri().path().rsplit('/').next().unwrap() {
                    "outbound" => reply(status.load(SeqCst), ""),
                    "subscribe" => reply(200, json!({"id": name}).to_string()),
                    "unsubscribe" => reply(200, r#"{"ok":true}"#),
                    "store" => reply(200, store.lock().to_string()),
                    "WaitForInstanceCompletion" if name == "old" => return Either::Left(pending()),
                    _ => {
                        let (end, response) = End::accept(request);
                        accepted.send(end).unwrap();
                        response
                    }
                },
            ))
        });
        let daprd = daprd.await;
        let options = ForwarderOptions {
            endpoints: vec![Endpoint::bare(Destination::Relay(pod))],
            pods: PodChannel {
                relays: Some((keys(KEYS, Role::Replica), 1)),
                ..PodChannel::default()
            },
            ..ForwarderOptions::default()
        };
        let forwarding = forwarding(options).await;
        let router = replicas(
            daprd.address,
            "",
            Some(address.ip()),
            forwarding.forwarder.clone(),
        );
        let lifetime = serve(address, daprd.address, daprd.address, &router);
        Self {
            daprd,
            router,
            forwarder: forwarding.address,
            forwarding: forwarding.forwarder,
            lifetime,
            calls,
            health,
        }
    }

    /// Returns daprd's end of its next gRPC call, which must have this path and first message.
    pub(super) async fn expect(&mut self, path: &str, message: &[u8]) -> End {
        let mut call = timeout(DEADLINE, self.calls.recv()).await.unwrap().unwrap();
        assert_eq!(call.path, path);
        assert_eq!(call.next().await.unwrap(), message);
        call
    }

    pub(super) fn has_call(&self) -> bool {
        !self.calls.is_empty()
    }
}

/// Serves the relays of a replica at `address`.
pub(super) fn serve(
    address: SocketAddr,
    daprd: SocketAddr,
    grpc: SocketAddr,
    router: &Arc<Replicas>,
) -> ConnectionLifetime {
    let lifetime = no_max_age();
    let heartbeats = Heartbeats::new(router.clone(), lifetime.clone());
    tokio::spawn(heartbeats.clone().check(daprd, grpc));
    let listener = Listener::bind(&[address], 100).unwrap();
    serve_relays(listener, router.clone(), heartbeats, KEYS, lifetime.clone());
    lifetime
}
