//! Tests of how a relay leaves a replica. The Service keeps choosing the first replica, as Kubernetes does
//! until it has noticed a failure.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use http::{HeaderValue, Request};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use rstest::rstest;
use tokio::{
    net::TcpListener,
    sync::watch,
    time::{sleep, timeout},
};
use trilby_net::Listener;
use trilby_proxy::{heartbeats::Heartbeats, server::ConnectionLifetime};
use trilby_proxy_core::failover::SILENCE;
use trilby_test_process::free_ports;

use crate::{
    backend::{Backend, reply},
    client::{Caller, Http},
    relay::{KEYS, outbound, pass_on, serve_relays},
    setup::{DEADLINE, ForwarderOptions, bare, forwarder, no_max_age, replicas, until},
};

const NAME: &str = "x-daprd";

struct Replica {
    daprd: Backend,
    is_frozen: watch::Sender<bool>,
    lifetime: ConnectionLifetime,
}

struct Instance {
    replicas: Vec<Replica>,
    relay: SocketAddr,
}

/// Starts a daprd that echoes each call with its name, while it is not frozen.
async fn daprd(at: SocketAddr, name: usize, is_frozen: &watch::Sender<bool>) -> Backend {
    let is_frozen = is_frozen.clone();
    Backend::at(at, move |request: Request<Incoming>| {
        let mut is_frozen = is_frozen.subscribe();
        async move {
            is_frozen.wait_for(|is_frozen| !is_frozen).await.unwrap();
            let mut response = reply(200, request.collect().await.unwrap().to_bytes());
            let headers = response.headers_mut();
            headers.insert(NAME, name.into());
            headers.insert("trilby-relay", HeaderValue::from_static("not-delivered"));
            response
        }
    })
    .await
}

impl Instance {
    async fn start(count: u8) -> Self {
        let [port, daprd_port] = free_ports().unwrap();
        let pod = |index: u8| SocketAddr::from(([127, 0, 0, 21 + index], port));
        let pods: Vec<_> = (0..count).map(pod).collect();
        let mut started = Vec::new();
        for (name, pod) in pods.iter().enumerate() {
            let is_frozen = watch::Sender::new(false);
            let daprd = daprd((pod.ip(), daprd_port).into(), name, &is_frozen).await;
            let forwarder = forwarder(ForwarderOptions::default());
            let router = replicas(daprd.address, "daprd", Some(pod.ip()), forwarder);
            router.set_pods(bare(&pods));
            let lifetime = no_max_age();
            let heartbeats = Heartbeats::new(Arc::clone(&router), lifetime.clone());
            tokio::spawn(heartbeats.clone().check(daprd.address, daprd.address));
            let listener = Listener::bind(&[*pod], 100).unwrap();
            serve_relays(listener, router, heartbeats, KEYS, lifetime.clone());
            started.push(Replica {
                daprd,
                is_frozen,
                lifetime,
            });
        }
        let service = TcpListener::bind(("127.0.0.20", port)).await.unwrap();
        let relay = outbound(service.local_addr().unwrap(), "");
        tokio::spawn(async move {
            while let Ok((client, _)) = service.accept().await {
                pass_on(client, pods[0]);
            }
        });
        let instance = Self {
            replicas: started,
            relay,
        };
        // A daprd that is still starting names the others too.
        instance.replicas[1..].iter().for_each(Replica::freeze);
        assert_eq!(instance.serving(Http::One).await, 0);
        instance.replicas.iter().for_each(Replica::thaw);
        instance
    }

    /// Makes a call, and returns the index of the replica whose daprd has responded.
    async fn serving(&self, http: Http) -> usize {
        self.serving_path(http, "/call").await
    }

    async fn serving_path(&self, http: Http, path: &str) -> usize {
        let caller = Caller::new(self.relay, http);
        let response = timeout(DEADLINE, caller.call("POST", path, &[], "body"));
        let response = response.await.unwrap();
        assert_eq!(response.body, "body", "{response:?}");
        response.headers[NAME].to_str().unwrap().parse().unwrap()
    }
}

impl Replica {
    fn freeze(&self) {
        self.is_frozen.send_replace(true);
    }

    fn thaw(&self) {
        self.is_frozen.send_replace(false);
    }

    async fn kill(&self) {
        self.daprd.stop();
        // The server closes its connections in other tasks.
        sleep(Duration::from_millis(20)).await;
    }

    fn calls(&self) -> usize {
        let paths = self.daprd.paths();
        paths.iter().filter(|path| *path == "POST /call").count()
    }
}

#[rstest]
#[tokio::test]
async fn call_that_no_daprd_has_received_goes_to_another_replica(
    #[values(Http::One, Http::Two)] http: Http,
) {
    let instance = Instance::start(2).await;
    instance.replicas[0].kill().await;
    assert_eq!(instance.serving(http).await, 1);
}

#[tokio::test]
async fn invoked_app_cannot_make_the_relay_repeat_a_call() {
    let instance = Instance::start(1).await;
    assert_eq!(instance.replicas[0].calls(), 1);
}

#[tokio::test]
async fn call_waits_for_the_restart_of_the_only_daprd() {
    let instance = Instance::start(1).await;
    let replica = &instance.replicas[0];
    replica.kill().await;
    let restart = async {
        sleep(Duration::from_secs(1)).await;
        daprd(replica.daprd.address, 7, &replica.is_frozen).await
    };
    assert_eq!(tokio::join!(instance.serving(Http::One), restart).0, 7);
}

#[tokio::test]
async fn leaves_a_frozen_replica_without_aborting_its_calls() {
    let instance = Instance::start(2).await;
    let frozen = &instance.replicas[0];
    frozen.freeze();
    let meanwhile = async {
        until("another replica takes the calls", async || {
            timeout(SILENCE, instance.serving(Http::One)).await == Ok(1)
        })
        .await;
        frozen.thaw();
    };
    assert_eq!(tokio::join!(instance.serving(Http::Two), meanwhile).0, 0);
}

#[tokio::test]
async fn returns_to_the_only_replica_after_a_pause() {
    let instance = Instance::start(1).await;
    instance.replicas[0].freeze();
    let thaw = async {
        sleep(SILENCE).await;
        instance.replicas[0].thaw();
    };
    sleep(SILENCE).await;
    assert_eq!(tokio::join!(instance.serving(Http::One), thaw).0, 0);
}

#[tokio::test]
async fn leaves_a_draining_replica_only_for_one_that_is_up() {
    let instance = Instance::start(2).await;
    instance.replicas[1].freeze();
    sleep(SILENCE).await;
    instance.replicas[0].lifetime.draining.cancel();
    sleep(SILENCE).await;
    assert_eq!(instance.serving(Http::Two).await, 0);
    instance.replicas[1].thaw();
    until("the other replica takes the calls", async || {
        instance.serving(Http::Two).await == 1
    })
    .await;
}
