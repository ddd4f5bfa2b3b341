use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use http::Request;
use hyper::body::Incoming;
use tokio::{net::TcpStream, sync::Semaphore, time::timeout};
use trilby_proxy_core::endpoint::{Endpoint, State};

use crate::{
    backend::{Backend, reply, unused_address},
    client::{Caller, Http},
    setup::{bare, forwarder_for, until},
};

async fn pods() -> Vec<Backend> {
    let mut pods = Vec::new();
    for _ in 0..3 {
        pods.push(Backend::echo().await);
    }
    pods
}

fn addresses(pods: &[Backend]) -> Vec<std::net::SocketAddr> {
    pods.iter().map(|pod| pod.address).collect()
}

#[tokio::test]
async fn all_instances_route_actor_to_same_pod() {
    let pods = pods().await;
    let replicas = [
        forwarder_for(&addresses(&pods)).await,
        forwarder_for(&addresses(&pods)).await,
    ];
    let callers = replicas
        .each_ref()
        .map(|proxy| Caller::new(proxy.address, Http::One));
    for round in 0..6 {
        for actor in 0..50 {
            let path = format!("/actors/Counter/{actor}/method/add");
            callers[round % 2].call("PUT", &path, &[], "1").await;
        }
    }
    let mut seen = BTreeMap::<String, Vec<usize>>::new();
    for pod in &pods {
        let mut counts = BTreeMap::<String, usize>::new();
        for path in pod.paths() {
            *counts.entry(path).or_default() += 1;
        }
        assert!(counts.len() > 5, "a pod has {} of 50 actors", counts.len());
        for (path, count) in counts {
            seen.entry(path).or_default().push(count);
        }
    }
    assert_eq!(seen.len(), 50);
    assert!(seen.values().all(|counts| counts[..] == [6]), "{seen:?}");
}

/// Starts a pod that delays its responses to actor calls. Each response needs one permit from the
/// semaphore `gate`.
async fn gated(gate: &Arc<Semaphore>) -> Backend {
    let gate = gate.clone();
    Backend::start(move |request: Request<Incoming>| {
        let gate = gate.clone();
        async move {
            if request.method() == "PUT" {
                gate.acquire().await.unwrap().forget();
            }
            reply(200, request.uri().path().to_owned())
        }
    })
    .await
}

const CALL: &str = "/actors/Counter/1/method/add";

#[tokio::test]
async fn moves_actor_after_calls_complete_and_it_is_deactivated() {
    let gate = Arc::new(Semaphore::new(0));
    let old = gated(&gate).await;
    let new = Backend::echo().await;
    let proxy = forwarder_for(&[old.address]).await;
    let caller = Caller::new(proxy.address, Http::One);
    let call = |headers: &'static [(&str, &str)]| {
        let caller = caller.clone();
        tokio::spawn(async move { caller.call("PUT", CALL, headers, "").await })
    };
    let running = call(&[("dapr-api-token", "of the app")]);
    until("the call arrives", async || old.requests().len() == 1).await;
    let unready = Endpoint {
        state: State::Unready,
        ..Endpoint::bare(old.address)
    };
    proxy
        .forwarder
        .set_endpoints(vec![unready, Endpoint::bare(new.address)]);

    // A new turn waits, but a reentrant call of the current turn does not.
    let next = call(&[("dapr-api-token", "of the app")]);
    until("the new turn is held", async || {
        proxy.forwarder.pending() == 1
    })
    .await;
    let chained = call(&[("dapr-reentrancy-id", "1")]);
    until("the reentrant call arrives", async || {
        old.requests().len() == 2
    })
    .await;
    assert!(new.requests().is_empty());

    gate.add_permits(2);
    assert_eq!(running.await.unwrap().status, 200);
    assert_eq!(chained.await.unwrap().status, 200);
    assert_eq!(next.await.unwrap().status, 207);
    assert_eq!(old.paths()[2..], ["DELETE /actors/Counter/1"]);
    assert_eq!(old.requests()[2].headers["dapr-api-token"], "of the app");
    assert_eq!(new.paths(), [format!("PUT {CALL}")]);
}

/// Checks that a reentrant call fails if the actor's pod was removed and refuses connections. The
/// actor's turn is waiting for that call, and no other pod can continue the turn.
#[tokio::test]
async fn reentrant_call_fails_when_removed_pod_refuses_connections() {
    let gate = Arc::new(Semaphore::new(0));
    let old = gated(&gate).await;
    let new = Backend::echo().await;
    let proxy = forwarder_for(&[old.address]).await;
    let caller = Caller::new(proxy.address, Http::One);
    let turn = caller.clone();
    let turn = tokio::spawn(async move { turn.call("PUT", CALL, &[], "").await });
    until("the call arrives", async || old.requests().len() == 1).await;
    old.stop_listening();
    until("the port is closed", async || {
        TcpStream::connect(old.address).await.is_err()
    })
    .await;
    proxy.forwarder.set_endpoints(bare(&[new.address]));

    let within = [("dapr-reentrancy-id", "1")];
    let call = caller.call("PUT", CALL, &within, "");
    let response = timeout(Duration::from_secs(10), call).await;
    assert_eq!(response.expect("the call should not time out").status, 503);
    gate.add_permits(1);
    assert_eq!(turn.await.unwrap().status, 200);
}

#[tokio::test]
async fn actor_of_removed_pod_moves_immediately() {
    let pods = pods().await;
    let proxy = forwarder_for(&addresses(&pods)).await;
    let caller = Caller::new(proxy.address, Http::One);
    caller.call("PUT", CALL, &[], "").await;
    let (with, without): (Vec<_>, Vec<_>) =
        pods.into_iter().partition(|pod| !pod.requests().is_empty());
    proxy.forwarder.set_endpoints(bare(&addresses(&without)));
    for _ in 0..3 {
        assert_eq!(caller.call("PUT", CALL, &[], "").await.status, 207);
    }
    assert_eq!(
        with[0].requests().len(),
        1,
        "the removed pod receives no deactivation"
    );
    let mut counts: Vec<_> = without.iter().map(|pod| pod.requests().len()).collect();
    counts.sort_unstable();
    assert_eq!(counts, [0, 3]);
}

#[tokio::test]
async fn deactivation_goes_to_hosting_pod() {
    let pods = pods().await;
    let proxy = forwarder_for(&[pods[0].address]).await;
    let caller = Caller::new(proxy.address, Http::One);
    caller.call("PUT", CALL, &[], "").await;
    let unready = Endpoint {
        state: State::Unready,
        ..Endpoint::bare(pods[0].address)
    };
    proxy
        .forwarder
        .set_endpoints(vec![unready, Endpoint::bare(pods[1].address)]);
    caller.call("DELETE", "/actors/Counter/1", &[], "").await;
    assert_eq!(
        pods[0].paths(),
        [format!("PUT {CALL}"), "DELETE /actors/Counter/1".into()]
    );
    assert!(pods[1].requests().is_empty());
}

#[tokio::test]
async fn deactivation_falls_back_to_owner_when_old_pod_is_down() {
    let other = Backend::echo().await;
    let dead = unused_address().await;
    let proxy = forwarder_for(&[dead]).await;
    // The actor is tracked at an address that then stops listening.
    let caller = Caller::new(proxy.address, Http::One);
    let listening = Backend::at(dead, crate::backend::echo).await;
    caller.call("PUT", CALL, &[], "").await;
    listening.stop();
    let unready = Endpoint {
        state: State::Unready,
        ..Endpoint::bare(dead)
    };
    proxy
        .forwarder
        .set_endpoints(vec![unready, Endpoint::bare(other.address)]);
    let response = caller.call("DELETE", "/actors/Counter/1", &[], "").await;
    assert_eq!(response.status, 207);
    assert_eq!(other.paths(), ["DELETE /actors/Counter/1"]);
}

type Memory = Arc<Mutex<BTreeMap<String, u32>>>;

/// Starts a pod that keeps a counter per actor in `memory`.
async fn counting(memory: &Memory) -> Backend {
    let memory = memory.clone();
    Backend::start(move |request: Request<Incoming>| {
        let path = request.uri().path().trim_end_matches("/method/add");
        let mut memory = memory.lock().unwrap();
        if request.method() == "DELETE" {
            let last = memory.remove(path).unwrap_or_default();
            return std::future::ready(reply(200, last.to_string()));
        }
        let count = memory.entry(path.into()).or_default();
        *count += 1;
        std::future::ready(reply(200, count.to_string()))
    })
    .await
}

#[tokio::test]
async fn actor_state_is_in_one_pod_while_readiness_changes() {
    let memories: [Memory; 4] = Default::default();
    let mut pods = Vec::new();
    for memory in &memories {
        pods.push(counting(memory).await);
    }
    let replicas = [forwarder_for(&[]).await, forwarder_for(&[]).await];
    let callers = replicas
        .each_ref()
        .map(|proxy| Caller::new(proxy.address, Http::One));
    for call in 0..4_000_usize {
        if call % 100 == 0 {
            // The pods take turns being unready, one at a time.
            let unready = call / 100 % 5;
            let endpoints = pods.iter().enumerate().map(|(index, pod)| Endpoint {
                state: if index == unready {
                    State::Unready
                } else {
                    State::Ready
                },
                ..Endpoint::bare(pod.address)
            });
            let endpoints: Vec<_> = endpoints.collect();
            for proxy in &replicas {
                proxy.forwarder.set_endpoints(endpoints.clone());
            }
        }
        let actor = format!("/actors/Counter/{}", call % 30);
        let path = format!("{actor}/method/add");
        let caller = &callers[call % 30 % 2];
        assert_eq!(caller.call("PUT", &path, &[], "").await.status, 200);
        let holders = memories
            .iter()
            .filter(|memory| memory.lock().unwrap().contains_key(&actor));
        assert_eq!(holders.count(), 1, "{actor} after call {call}");
    }
}
