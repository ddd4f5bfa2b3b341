use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use http::Request;
use hyper::body::Incoming;
use rstest::rstest;
use trilby_proxy::forwarder::{Checks, Protocol};

use crate::{
    backend::{Backend, Reply, echo, reply, unused_address},
    client::{Caller, Http},
    setup::{ForwarderOptions, Forwarding, bare, forwarding, until},
};

fn checks(protocol: Protocol) -> Checks {
    Checks {
        path: "/healthz".into(),
        protocol,
        interval: Duration::from_millis(20),
        timeout: Duration::from_secs(1),
        threshold: 2,
    }
}

/// Starts a pod whose health check succeeds while `healthy` is true.
async fn pod(healthy: &Arc<AtomicBool>) -> Backend {
    let healthy = healthy.clone();
    Backend::start(move |request: Request<Incoming>| respond(healthy.clone(), request)).await
}

async fn respond(healthy: Arc<AtomicBool>, request: Request<Incoming>) -> Reply {
    let healthy = healthy.load(Ordering::SeqCst);
    match request.uri().path() {
        "/healthz" => reply(if healthy { 204 } else { 500 }, ""),
        "/dapr.proto.runtime.v1.AppCallbackHealthCheck/HealthCheck" => {
            let mut response = reply(200, "");
            let status = if healthy { "0" } else { "14" };
            response
                .headers_mut()
                .insert("grpc-status", status.parse().unwrap());
            response
        }
        _ => echo(request).await,
    }
}

async fn ready(proxy: &Forwarding, count: usize) {
    until("the ready count matches", async || {
        proxy.forwarder.counts().ready == count
    })
    .await;
}

#[rstest]
#[case::http(Protocol::Http)]
#[case::h2c(Protocol::H2c)]
#[case::grpc(Protocol::Grpc)]
#[tokio::test]
async fn only_healthy_endpoints_are_chosen(#[case] protocol: Protocol) {
    let healthy = Arc::new(AtomicBool::new(true));
    let recovering = Arc::new(AtomicBool::new(false));
    let good = pod(&healthy).await;
    let bad = pod(&recovering).await;
    let options = ForwarderOptions {
        checks: Some(checks(protocol)),
        ..ForwarderOptions::default()
    };
    let proxy = forwarding(options).await;
    proxy
        .forwarder
        .set_endpoints(bare(&[good.address, bad.address]));
    let caller = Caller::new(proxy.address, Http::One);
    for _ in 0..4 {
        assert_eq!(caller.get("/orders").await.status, 207);
    }
    assert!(!bad.paths().contains(&"GET /orders".into()));
    recovering.store(true, Ordering::SeqCst);
    ready(&proxy, 2).await;
    healthy.store(false, Ordering::SeqCst);
    ready(&proxy, 1).await;
}

#[tokio::test]
async fn reports_combined_health_to_daprd() {
    let healthy = Arc::new(AtomicBool::new(true));
    let options = ForwarderOptions {
        checks: Some(checks(Protocol::Http)),
        ..ForwarderOptions::default()
    };
    let proxy = forwarding(options).await;
    let caller = Caller::new(proxy.address, Http::One);
    assert_eq!(
        caller.get("/healthz").await.status,
        204,
        "an app that is scaled to zero is healthy"
    );
    let backend = pod(&healthy).await;
    proxy.forwarder.set_endpoints(bare(&[backend.address]));
    ready(&proxy, 1).await;
    assert_eq!(caller.get("/healthz").await.status, 204);
    healthy.store(false, Ordering::SeqCst);
    ready(&proxy, 0).await;
    assert_eq!(caller.get("/healthz").await.status, 503);
}

/// A sidecar waits for the app's port, and then checks the app immediately.
#[tokio::test]
async fn starting_pod_does_not_wait_for_the_next_interval() {
    let checks = Checks {
        interval: Duration::from_hours(1),
        ..checks(Protocol::Http)
    };
    let starting = unused_address().await;
    let unhealthy = pod(&Arc::new(AtomicBool::new(false))).await;
    let options = ForwarderOptions {
        checks: Some(checks),
        endpoints: bare(&[starting, unhealthy.address]),
        ..ForwarderOptions::default()
    };
    let proxy = forwarding(options).await;
    until("the first checks have run", async || {
        !unhealthy.requests().is_empty()
    })
    .await;
    let _started = Backend::at(starting, echo).await;
    ready(&proxy, 1).await;
    assert_eq!(unhealthy.paths(), ["GET /healthz"]);
}

/// A sidecar checks its app at the same interval, whatever the other pods do.
#[tokio::test]
async fn new_pod_causes_no_check_of_the_other_pods() {
    let checks = Checks {
        interval: Duration::from_hours(1),
        ..checks(Protocol::Http)
    };
    let old = Backend::echo().await;
    let new = Backend::echo().await;
    let options = ForwarderOptions {
        checks: Some(checks),
        endpoints: bare(&[old.address]),
        ..ForwarderOptions::default()
    };
    let proxy = forwarding(options).await;
    ready(&proxy, 1).await;
    proxy
        .forwarder
        .set_endpoints(bare(&[old.address, new.address]));
    ready(&proxy, 2).await;
    assert_eq!(old.paths(), ["GET /healthz"]);
}
