//! Tests of the calls that one replica of an instance sends to another.

use std::{
    future::{pending, ready},
    net::SocketAddr,
    pin::pin,
    sync::Arc,
    time::Duration,
};

use http::Request;
use hyper::body::Incoming;
use parking_lot::Mutex;
use rstest::rstest;
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    sync::{Notify, watch},
    time::timeout,
};
use trilby_model::shared::{Problem, key::UsageReport};
use trilby_net::Listener;
use trilby_proxy::replicas::Replicas;
use trilby_proxy_core::endpoint::{Endpoint, State};

use crate::{
    backend::{Backend, reply, unused_address},
    client::{Caller, Http},
    setup::{
        DEADLINE, ForwarderOptions, bare, forwarding, guarding_replicas, no_max_age, open_guard,
        replicas, until,
    },
};

const SAVE: &str = "/v1.0/actors/cart/a%20b/state";
const GRPC_SAVE: &str = "/dapr.proto.runtime.v1.Dapr/ExecuteActorStateTransaction";
/// A gRPC message with the type `cart` and the ID `a b`.
const GRPC_ACTOR: &[u8] = b"\0\0\0\0\x0b\x0a\x04cart\x12\x03a b";

struct Replica {
    daprd: Backend,
    router: Arc<Replicas>,
    peer_address: SocketAddr,
    guard: SocketAddr,
    /// Calls the app as this replica's daprd does.
    forwarder: Caller,
    report: watch::Receiver<UsageReport>,
}

/// Starts a replica on 127.0.0.`number`, whose daprd responds to every call with `status`.
async fn replica(number: u8, token: &str, app: &Backend, status: u16) -> Replica {
    let daprd = Backend::start(move |_| ready(reply(status, ""))).await;
    replica_of(daprd, number, token, app).await
}

async fn replica_of(daprd: Backend, number: u8, token: &str, app: &Backend) -> Replica {
    let own = [127, 0, 0, number].into();
    let options = ForwarderOptions {
        endpoints: bare(&[app.address]),
        own: Some(own),
        ..ForwarderOptions::default()
    };
    let forwarding = forwarding(options).await;
    let report = forwarding.forwarder.report().subscribe();
    let router = replicas(daprd.address, token, Some(own), forwarding.forwarder);
    let listener = Listener::bind(&[SocketAddr::new(own, 0)], 100).unwrap();
    let peer_address = listener.address().unwrap();
    tokio::spawn(router.clone().serve(listener, no_max_age()));
    Replica {
        guard: guarding_replicas(open_guard(), router.clone(), daprd.address),
        forwarder: Caller::new(forwarding.address, Http::One),
        daprd,
        router,
        peer_address,
        report,
    }
}

fn connect(all: &[&Replica]) {
    let addresses: Vec<_> = all.iter().map(|replica| replica.peer_address).collect();
    for replica in all {
        replica.router.set_pods(bare(&addresses));
    }
}

/// Starts an app whose actor method `slow` returns when `go` is notified.
async fn app(go: &Arc<Notify>) -> Backend {
    let go = go.clone();
    Backend::start(move |request: Request<Incoming>| {
        let go = go.clone();
        async move {
            if request.uri().path().ends_with("/slow") {
                go.notified().await;
            }
            reply(200, "")
        }
    })
    .await
}

/// Runs `work` while the actor has a turn at `host`.
async fn during_turn(host: &Replica, app: &Backend, go: &Notify, work: impl Future<Output = ()>) {
    let path = "/actors/cart/a%20b/method/slow";
    let turn = host.forwarder.call("PUT", path, &[], "");
    let work = async {
        let has_turn = async || app.paths().contains(&format!("PUT {path}"));
        until("the turn has begun", has_turn).await;
        work.await;
        go.notify_one();
    };
    tokio::join!(turn, work);
}

#[rstest]
#[case::http(Http::One, SAVE, "application/json", b"[]")]
#[case::grpc(Http::Two, GRPC_SAVE, "application/grpc", GRPC_ACTOR)]
#[tokio::test]
async fn actor_saves_its_state_in_the_replica_of_its_turn(
    #[case] http: Http,
    #[case] path: &str,
    #[case] kind: &str,
    #[case] body: &'static [u8],
) {
    let go = Arc::default();
    let app = app(&go).await;
    let former = replica(1, "token", &app, 400).await;
    let host = replica(2, "token", &app, 204).await;
    connect(&[&former, &host]);
    // The daprd of this replica has hosted the actor, and has restarted without deactivating it.
    let earlier = "/actors/cart/a%20b/method/add";
    former.forwarder.call("PUT", earlier, &[], "").await;
    during_turn(&host, &app, &go, async {
        let caller = Caller::new(former.guard, http);
        let headers = [("content-type", kind)];
        assert_eq!(caller.call("POST", path, &headers, body).await.status, 204);
    })
    .await;
    assert!(former.daprd.requests().is_empty());
    assert_eq!(host.daprd.paths(), [format!("POST {path}")]);
    assert_eq!(host.daprd.requests()[0].headers["dapr-api-token"], "token");
}

#[tokio::test]
async fn new_replica_waits_for_a_replica_whose_watch_lags() {
    let app = Backend::echo().await;
    let lagging = replica(1, "token", &app, 200).await;
    let new = replica(2, "token", &app, 200).await;
    let all = [
        lagging.peer_address,
        new.peer_address,
        unused_address().await,
    ];
    new.router.set_pods(bare(&all));
    let mut known = pin!(new.router.wait_until_known());
    // Only time shows that the replica keeps waiting.
    assert!(timeout(Duration::from_secs(2), &mut known).await.is_err());
    lagging.router.set_pods(bare(&all));
    timeout(DEADLINE, known).await.unwrap();
    assert!(lagging.daprd.requests().is_empty());
}

/// The hosted API authorizes such a request as a service invocation.
#[tokio::test]
async fn http_request_does_not_become_a_grpc_call_in_another_replica() {
    let app = Backend::echo().await;
    let first = replica(1, "token", &app, 200).await;
    let other = replica(2, "token", &app, 200).await;
    connect(&[&first, &other]);
    let path = "/dapr.proto.runtime.v1.Dapr/SetMetadata";
    let headers = [("content-type", "application/grpc")];
    let caller = Caller::new(first.guard, Http::One);
    caller.call("POST", path, &headers, "").await;
    assert!(other.daprd.requests().is_empty());
}

#[tokio::test]
async fn replica_of_another_instance_is_not_trusted() {
    let go = Arc::default();
    let app = app(&go).await;
    let untrusted = replica(1, "other token", &app, 400).await;
    let host = replica(2, "token", &app, 204).await;
    connect(&[&untrusted, &host]);
    during_turn(&host, &app, &go, async {
        let caller = Caller::new(untrusted.guard, Http::One);
        assert_eq!(caller.call("POST", SAVE, &[], "[]").await.status, 400);
        caller.call("PUT", "/v1.0/metadata/a", &[], "b").await;
    })
    .await;
    assert!(host.daprd.requests().is_empty());
    let report = untrusted.report.borrow();
    assert!(report.problems.contains(&Problem::ReplicaUnreachable));
}

#[tokio::test]
async fn cancellation_of_a_subscription_succeeds_on_any_replica() {
    let app = Backend::echo().await;
    let other = replica(1, "token", &app, 500).await;
    let subscribed = replica(2, "token", &app, 200).await;
    connect(&[&other, &subscribed]);
    let caller = Caller::new(other.guard, Http::One);
    let response = caller.get("/v1.0/configuration/store/7/unsubscribe").await;
    assert_eq!(response.status, 200);
}

const SUBSCRIBE: &str = "/v1.0/configuration/settings/subscribe?key=color";

/// Starts a replica whose daprd has no app.
async fn replica_without_app(number: u8, app: &Backend) -> Replica {
    let error = r#"{"errorCode":"ERR_APP_CHANNEL_NIL"}"#;
    let daprd = Backend::start(move |_| ready(reply(500, error))).await;
    replica_of(daprd, number, "token", app).await
}

/// An instance that has existed before its app replaces its replicas while the first pods start.
#[tokio::test]
async fn replica_without_an_app_passes_a_subscription_to_its_successor() {
    let app = Backend::echo().await;
    let old = replica_without_app(1, &app).await;
    let statuses = Mutex::new(vec![200, 503]);
    let respond = move |_| ready(reply(statuses.lock().pop().unwrap(), r#"{"id":"7"}"#));
    let new = replica_of(Backend::start(respond).await, 2, "token", &app).await;
    old.router.set_pods(vec![Endpoint {
        state: State::Unready,
        ..Endpoint::bare(new.peer_address)
    }]);
    let response = Caller::new(old.guard, Http::One).get(SUBSCRIBE).await;
    assert_eq!(response.body, r#"{"id":"7"}"#);
    assert_eq!(new.daprd.requests().len(), 2);
}

/// The app would get each update twice.
#[tokio::test]
async fn subscription_is_not_repeated_after_a_lost_response() {
    let app = Backend::echo().await;
    let old = replica_without_app(1, &app).await;
    let received = Arc::new(Notify::new());
    let notify = received.clone();
    let daprd = Backend::start(move |_| {
        notify.notify_one();
        pending()
    });
    let first = replica_of(daprd.await, 2, "token", &app).await;
    let second = replica(3, "token", &app, 200).await;
    let link = TcpListener::bind("127.0.0.2:0").await.unwrap();
    let peers = [link.local_addr().unwrap(), second.peer_address];
    old.router.set_pods(bare(&peers));
    let break_link = async {
        let (mut client, _) = link.accept().await.unwrap();
        let mut server = TcpStream::connect(first.peer_address).await.unwrap();
        tokio::select! {
            _ = copy_bidirectional(&mut client, &mut server) => {}
            () = received.notified() => {}
        }
    };
    let caller = Caller::new(old.guard, Http::One);
    let (response, ()) = tokio::join!(caller.get(SUBSCRIBE), break_link);
    assert_eq!(first.daprd.requests().len(), 1);
    assert!(second.daprd.requests().is_empty());
    assert_eq!(response.status, 500);
}

#[tokio::test]
async fn subscription_fails_if_no_replica_has_an_app() {
    let app = Backend::echo().await;
    let first = replica_without_app(1, &app).await;
    let other = replica_without_app(2, &app).await;
    connect(&[&first, &other]);
    let response = Caller::new(first.guard, Http::One).get(SUBSCRIBE).await;
    assert_eq!(response.status, 500);
    assert_eq!(other.daprd.requests().len(), 1);
}

#[tokio::test]
async fn cancellation_over_grpc_succeeds_on_any_replica() {
    const UNKNOWN: &[u8] = b"\0\0\0\0\x09\x12\x07unknown";
    const CANCELED: &[u8] = b"\0\0\0\0\x02\x08\x01";
    let daprd = |message| {
        Backend::start(move |_| {
            let mut response = reply(200, message);
            let grpc = "application/grpc".parse().unwrap();
            response.headers_mut().insert("content-type", grpc);
            ready(response)
        })
    };
    let app = Backend::echo().await;
    let other = replica_of(daprd(UNKNOWN).await, 1, "token", &app).await;
    let subscribed = replica_of(daprd(CANCELED).await, 2, "token", &app).await;
    let caller = Caller::new(other.guard, Http::Two);
    let path = "/dapr.proto.runtime.v1.Dapr/UnsubscribeConfiguration";
    let cancel = || caller.call("POST", path, &[("content-type", "application/grpc")], "");
    assert_eq!(cancel().await.body, UNKNOWN);
    connect(&[&other, &subscribed]);
    assert_eq!(cancel().await.body, CANCELED);
}

#[tokio::test]
async fn question_for_the_host_of_an_actor_does_not_reach_the_app() {
    let app = Backend::echo().await;
    let host = replica(2, "token", &app, 204).await;
    let path = "/actors/cart/1/method/trilby-locate";
    let response = host.forwarder.call("PUT", path, &[], "").await;
    assert_eq!(response.body, "127.0.0.2");
    assert!(app.requests().is_empty());
}
