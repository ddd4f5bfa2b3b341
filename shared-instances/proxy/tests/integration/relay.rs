//! Tests of the relay together with the proxy, over mutual TLS.

use std::{
    net::SocketAddr,
    num::NonZeroU32,
    os::fd::AsFd,
    pin::pin,
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    time::Duration,
};

use futures::future::join_all;
use http::{HeaderValue, Request};
use hyper::body::Incoming;
use rstest::rstest;
use socket2::{SockFilter, SockRef};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional},
    net::{TcpListener, TcpStream},
    time::{sleep, timeout},
};
use trilby_net::Listener;
use trilby_proxy::{
    concurrency::ConcurrencyLimit,
    forwarder::PodChannel,
    guard::{self, Guard, TokenFile},
    heartbeats::Heartbeats,
    metrics::Metrics,
    relay::{AppChannel, Inbound, Outbound},
    replicas::Replicas,
    server::ConnectionLifetime,
    tls::{RelayKeys, Role},
};
use trilby_proxy_core::endpoint::{Destination, Endpoint, State};

use crate::{
    backend::{Backend, echo, reply, unused_address},
    client::{Caller, Http},
    setup::{
        ForwarderOptions, bare, forwarder, forwarding, no_max_age, open_guard, port, replicas,
        until,
    },
};

pub(crate) const KEYS: &str = "c\nb\na\n";
const TOKEN: &str = "dapr-api-token";

pub(crate) fn keys(text: &str, role: Role) -> RelayKeys {
    RelayKeys::parse(text, role).unwrap()
}

/// Starts the port for relays of a replica that accepts no token.
pub(crate) fn replica_at(listener: Listener, daprd: SocketAddr, text: &str) -> SocketAddr {
    replica_with(listener, daprd, text, no_max_age())
}

fn replica_with(
    listener: Listener,
    daprd: SocketAddr,
    text: &str,
    lifetime: ConnectionLifetime,
) -> SocketAddr {
    let replicas = replicas(daprd, "daprd", None, forwarder(ForwarderOptions::default()));
    let heartbeats = Heartbeats::new(replicas.clone(), lifetime.clone());
    let checked = heartbeats.clone();
    tokio::spawn(async {
        let healthy = Backend::echo().await.address;
        checked.check(healthy, healthy).await;
    });
    serve_relays(listener, replicas, heartbeats, text, lifetime)
}

pub(crate) fn serve_relays(
    listener: Listener,
    replicas: Arc<Replicas>,
    heartbeats: Arc<Heartbeats>,
    text: &str,
    lifetime: ConnectionLifetime,
) -> SocketAddr {
    let settings = guard::Settings {
        tokens: Some(TokenFile::new(Vec::new(), Duration::ZERO)),
        ..open_guard()
    };
    let guard = Guard::new(settings, replicas, Metrics::default());
    let address = listener.address().unwrap();
    let keys = keys(text, Role::Replica);
    tokio::spawn(guard.serve_relays(listener, keys, heartbeats, lifetime));
    address
}

pub(crate) fn outbound(instance: SocketAddr, api_token: &str) -> SocketAddr {
    let no_app = channel(([127, 0, 0, 9], 1).into());
    let app = Inbound::new(no_app, keys(KEYS, Role::Relay));
    outbound_of(app, instance, api_token)
}

pub(crate) fn outbound_of(app: Arc<Inbound>, instance: SocketAddr, api_token: &str) -> SocketAddr {
    let host = instance.ip().to_string();
    let keys = keys(KEYS, Role::Relay);
    let relay = Outbound::new(&host, instance.port(), keys, api_token, app);
    let listener = port(100);
    let address = listener.address().unwrap();
    tokio::spawn(relay.clone().follow_replicas());
    tokio::spawn(relay.serve(listener, no_max_age()));
    address
}

/// Returns the address of a relay through which an app reaches `daprd`.
pub(crate) fn to_daprd(daprd: SocketAddr) -> SocketAddr {
    outbound(replica_at(port(100), daprd, KEYS), "")
}

/// Passes a connection on to `server`, as a Service does.
pub(crate) fn pass_on(mut client: TcpStream, server: SocketAddr) {
    tokio::spawn(async move {
        copy_bidirectional(&mut client, &mut TcpStream::connect(server).await?).await
    });
}

/// Passes all connections on to a server, and keeps what the clients have sent.
#[derive(Clone)]
struct Tap {
    address: SocketAddr,
    connections: Arc<Mutex<Vec<socket2::Socket>>>,
    sent: Arc<Mutex<Vec<u8>>>,
}

impl Tap {
    async fn start(server: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let tap = Self {
            address: listener.local_addr().unwrap(),
            connections: Arc::default(),
            sent: Arc::default(),
        };
        let accepting = tap.clone();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(accepting.clone().pass_on(client, server));
            }
        });
        tap
    }

    async fn pass_on(self, mut client: TcpStream, server: SocketAddr) {
        let copy = SockRef::from(&client).try_clone().unwrap();
        self.connections.lock().unwrap().push(copy);
        let (reader, writer) = TcpStream::connect(server).await.unwrap().into_split();
        let keep = |bytes: &[u8]| self.sent.lock().unwrap().extend(bytes);
        let writer = tokio_util::io::InspectWriter::new(writer, keep);
        let _ = copy_bidirectional(&mut client, &mut tokio::io::join(reader, writer)).await;
    }
}

pub(crate) fn channel(app: SocketAddr) -> AppChannel {
    AppChannel {
        host: app.ip().to_string(),
        port: Some(app.port()),
        tls: false,
        token: None,
        limit: ConcurrencyLimit::default(),
    }
}

fn inbound(channel: AppChannel, keys: RelayKeys) -> SocketAddr {
    let listener = port(100);
    let address = listener.address().unwrap();
    let relay = Inbound::new(channel, keys);
    tokio::spawn(relay.serve(listener, no_max_age()));
    address
}

/// Starts a forwarder with these keys for an app that listens on `app_port` behind `relays`.
pub(crate) async fn forwarder_to(relays: &[SocketAddr], text: &str, app_port: u16) -> SocketAddr {
    forwarding(with_relays(relays, text, app_port))
        .await
        .address
}

fn with_relays(relays: &[SocketAddr], text: &str, app_port: u16) -> ForwarderOptions {
    let endpoint = |relay: &SocketAddr| Endpoint::bare(Destination::Relay(*relay));
    ForwarderOptions {
        endpoints: relays.iter().map(endpoint).collect(),
        hold: Duration::from_millis(500),
        app_token: Some("generated"),
        pods: PodChannel {
            relays: Some((keys(text, Role::Replica), app_port)),
            ..PodChannel::default()
        },
        ..ForwarderOptions::default()
    }
}

async fn through(channel: AppChannel) -> SocketAddr {
    forwarder_to(&[inbound(channel, keys(KEYS, Role::Relay))], KEYS, 1).await
}

/// Returns the address of a forwarder that reaches `app` through a relay.
pub(crate) async fn to_app(app: SocketAddr) -> SocketAddr {
    through(channel(app)).await
}

#[rstest]
#[tokio::test]
async fn app_needs_no_token(#[values(Http::One, Http::Two)] http: Http) {
    let daprd = Backend::echo().await;
    let caller = Caller::new(to_daprd(daprd.address), http);
    let response = caller.call("POST", "/v1.0/state/s", &[], "body").await;
    assert_eq!(response.body, "body");
    assert_eq!(daprd.requests()[0].headers[TOKEN], "daprd");
}

#[rstest]
#[case::right("/v1.0/state/s", "own", 207)]
#[case::wrong("/v1.0/state/s", "other", 401)]
#[case::health("/v1.0/healthz/outbound", "", 207)]
#[tokio::test]
async fn requires_the_token_that_the_user_has_set(
    #[case] path: &str,
    #[case] token: &str,
    #[case] expected: u16,
) {
    let daprd = Backend::echo().await;
    let relay = outbound(replica_at(port(100), daprd.address, KEYS), "own");
    let caller = Caller::new(relay, Http::One);
    let response = caller.call("GET", path, &[(TOKEN, token)], "").await;
    assert_eq!(response.status, expected);
}

#[rstest]
#[tokio::test]
async fn app_gets_the_call_as_from_a_sidecar(
    #[values(Http::One, Http::Two)] http: Http,
    #[values(None, Some("own"))] token: Option<&'static str>,
) {
    let app = Backend::start(async |request: Request<Incoming>| {
        let mut response = reply(200, format!("{:?}", request.version()));
        let forged = HeaderValue::from_static("not-delivered");
        response.headers_mut().insert("trilby-relay", forged);
        response
    })
    .await;
    let token = token.map(HeaderValue::from_static);
    let channel = AppChannel {
        token: token.clone(),
        ..channel(app.address)
    };
    let caller = Caller::new(through(channel).await, http);
    let forged = [("trilby-relay", "probe 1")];
    let response = caller.call("POST", "/order", &forged, "body").await;
    let [request] = &app.requests()[..] else {
        panic!("{:?}", app.requests());
    };
    assert_eq!(request.headers.get(TOKEN), token.as_ref());
    assert!(!request.headers.contains_key("trilby-relay"));
    if matches!(http, Http::One) {
        assert_eq!(response.body, "HTTP/1.1");
        assert_eq!(request.headers["host"], app.address.to_string());
    } else {
        assert_eq!(response.body, "HTTP/2.0");
    }
}

#[tokio::test]
async fn pod_without_a_port_uses_the_port_of_its_instance() {
    let app = Backend::echo().await;
    let channel = AppChannel {
        port: None,
        ..channel(app.address)
    };
    let relay = inbound(channel, keys(KEYS, Role::Relay));
    let forwarder = forwarder_to(&[relay], KEYS, app.address.port()).await;
    assert_eq!(Caller::new(forwarder, Http::One).get("/").await.status, 207);
}

#[rstest]
#[tokio::test]
async fn call_that_one_app_refuses_reaches_another_pod_whole(
    #[values(Http::One, Http::Two)] http: Http,
    #[values(0, 10, 3 << 20)] bytes: usize,
) {
    let app = Backend::echo().await;
    let apps = [unused_address().await, app.address];
    let relays = apps.map(|app| inbound(channel(app), keys(KEYS, Role::Relay)));
    let caller = Caller::new(forwarder_to(&relays, KEYS, 1).await, http);
    let body: Vec<u8> = (0..=250).cycle().take(bytes).collect();
    // The first calls go to the pods in turn.
    for _ in 0..relays.len() {
        let response = caller.call("POST", "/", &[], body.clone()).await;
        assert_eq!(response.status, 207);
        assert!(response.body == body);
    }
    assert_eq!(app.requests().len(), relays.len());
}

#[rstest]
#[case::same(KEYS, true)]
#[case::one_rotation_ahead("d c b", true)]
#[case::one_rotation_behind("b a z", true)]
#[case::two_rotations_ahead("e d c", false)]
#[case::another_app("x y z", false)]
#[case::knows_only_the_server("b y z", false)]
#[tokio::test]
async fn only_a_replica_with_the_keys_reaches_the_app(#[case] text: &str, #[case] reaches: bool) {
    let app = Backend::echo().await;
    let relay = inbound(channel(app.address), keys(KEYS, Role::Relay));
    let caller = Caller::new(forwarder_to(&[relay], text, 1).await, Http::One);
    assert_eq!(caller.get("/").await.status == 207, reaches);
    assert_eq!(app.requests().len(), usize::from(reaches));
}

#[tokio::test]
async fn neither_end_serves_plain_text_or_a_relay_of_another_app() {
    let server = Backend::echo().await;
    let relay = inbound(channel(server.address), keys(KEYS, Role::Relay));
    // This replica trusts none of the relay's keys, although the relay trusts the replica.
    let replica = replica_at(port(100), server.address, "x c y");
    for end in [relay, replica] {
        let mut client = TcpStream::connect(end).await.unwrap();
        let request = b"GET /v1.0/healthz HTTP/1.1\r\nhost: a\r\ntrilby-relay: http1 1\r\n\r\n";
        client.write_all(request).await.unwrap();
        let mut response = Vec::new();
        let _ = client.read_to_end(&mut response).await;
        assert!(!response.starts_with(b"HTTP"));
    }
    let other_app = Caller::new(outbound(replica, ""), Http::One);
    let call = timeout(Duration::from_secs(2), other_app.get("/v1.0/healthz"));
    assert!(call.await.is_err(), "the relay has found no replica");
    assert_eq!(server.requests(), []);
}

#[tokio::test]
async fn nothing_is_readable_between_relay_and_replica() {
    let daprd = Backend::echo().await;
    let replica = replica_at(port(100), daprd.address, KEYS);
    let tap = Tap::start(replica).await;
    let caller = Caller::new(outbound(tap.address, ""), Http::One);
    let response = caller.call("POST", "/v1.0/state/s", &[], "payload").await;
    assert_eq!(response.body, "payload");
    let seen = String::from_utf8_lossy(&tap.sent.lock().unwrap()).into_owned();
    assert!(!seen.is_empty() && !seen.contains("payload") && !seen.contains("/v1.0"));
}

/// Starts an app whose calls take a while. Returns it with the most calls that it has had at once.
async fn busy_app() -> (Backend, Arc<AtomicUsize>) {
    let running = Arc::new(AtomicUsize::new(0));
    let most = Arc::new(AtomicUsize::new(0));
    let peak = most.clone();
    let app = Backend::start(move |_| {
        let running = running.clone();
        let most = most.clone();
        async move {
            most.fetch_max(running.fetch_add(1, SeqCst) + 1, SeqCst);
            sleep(Duration::from_millis(200)).await;
            running.fetch_sub(1, SeqCst);
            reply(200, "")
        }
    });
    (app.await, peak)
}

fn two_calls() -> ConcurrencyLimit {
    ConcurrencyLimit::new(NonZeroU32::new(2))
}

#[rstest]
#[case::one_topic(&["a"], 1)]
#[case::two_topics(&["a", "b"], 2)]
#[tokio::test]
async fn relay_enforces_the_limit_of_a_component_across_replicas(
    #[case] topics: &[&str],
    #[case] expected: usize,
) {
    let (app, most) = busy_app().await;
    let relay = [inbound(channel(app.address), keys(KEYS, Role::Relay))];
    let replicas = join_all([(); 2].map(|()| forwarding(with_relays(&relay, KEYS, 1)))).await;
    let mut messages = Vec::new();
    for replica in &replicas {
        let limits = serde_json::from_str(r#"{"bus": {"events": 1, "isPerTopic": true}}"#);
        replica.forwarder.set_event_limits(limits.unwrap());
        let bodies = topics
            .iter()
            .map(|topic| format!(r#"{{"topic":"{topic}"}}"#));
        messages.extend(bodies.cycle().take(4).map(|body| (replica.address, body)));
    }
    let calls = messages.iter().map(async |(replica, body)| {
        let caller = Caller::new(*replica, Http::One);
        caller
            .call("POST", "/events", &[("pubsubname", "bus")], body.clone())
            .await
    });
    assert!(join_all(calls).await.iter().all(|call| call.status == 200));
    assert_eq!(most.load(SeqCst), expected);
    let received = &app.requests()[0];
    assert!(!received.headers.contains_key("trilby-lane"));
}

#[tokio::test]
async fn relay_enforces_the_concurrency_limit_across_replicas() {
    let (app, most) = busy_app().await;
    let channel = AppChannel {
        limit: two_calls(),
        ..channel(app.address)
    };
    let relay = [inbound(channel, keys(KEYS, Role::Relay))];
    let replicas = join_all([(); 2].map(|()| forwarder_to(&relay, KEYS, 1))).await;
    let calls = replicas.into_iter().cycle().take(8);
    let calls = calls.map(async |replica| Caller::new(replica, Http::One).get("/").await);
    assert!(join_all(calls).await.iter().all(|call| call.status == 200));
    assert_eq!(most.load(SeqCst), 2);
}

#[tokio::test]
async fn replica_enforces_the_concurrency_limit_for_pods_without_a_relay() {
    let (app, most) = busy_app().await;
    let options = ForwarderOptions {
        endpoints: bare(&[app.address]),
        pods: PodChannel {
            limit: two_calls(),
            ..PodChannel::default()
        },
        ..ForwarderOptions::default()
    };
    let caller = Caller::new(forwarding(options).await.address, Http::One);
    join_all((0..8).map(|_| caller.get("/"))).await;
    assert_eq!(most.load(SeqCst), 2);
}

/// Starts a server that terminates TLS for `app`, with a self-signed certificate for another name.
async fn with_tls(app: SocketAddr) -> SocketAddr {
    trilby_identity::install_crypto_provider();
    let own = rcgen::generate_simple_self_signed(["elsewhere".to_owned()]).unwrap();
    let config = rustls::ServerConfig::builder_with_provider(
        rustls::crypto::aws_lc_rs::default_provider().into(),
    )
    .with_safe_default_protocol_versions()
    .unwrap()
    .with_no_client_auth();
    let config = config.with_single_cert(vec![own.cert.into()], own.signing_key.into());
    let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config.unwrap()));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        let (client, _) = listener.accept().await.unwrap();
        let mut client = acceptor.accept(client).await.unwrap();
        let _ = copy_bidirectional(&mut client, &mut TcpStream::connect(app).await.unwrap()).await;
    });
    address
}

#[rstest]
#[tokio::test]
async fn calls_an_app_over_tls(
    #[values(Http::One, Http::Two)] http: Http,
    #[values(true, false)] has_relay: bool,
) {
    let app = with_tls(Backend::echo().await.address).await;
    let forwarder = if has_relay {
        through(AppChannel {
            tls: true,
            ..channel(app)
        })
        .await
    } else {
        let options = ForwarderOptions {
            endpoints: bare(&[app]),
            pods: PodChannel {
                tls: true,
                ..PodChannel::default()
            },
            ..ForwarderOptions::default()
        };
        forwarding(options).await.address
    };
    let caller = Caller::new(forwarder, http);
    assert_eq!(caller.call("POST", "/", &[], "body").await.body, "body");
}

/// Starts a server that responds to each HTTP/1.1 request with the request's own headers.
async fn header_mirror() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        let (mut client, _) = listener.accept().await.unwrap();
        let head = read_head(&mut client).await;
        let (_, headers) = head.split_once("\r\n").unwrap();
        let response = format!("HTTP/1.1 204 No Content\r\n{headers}");
        client.write_all(response.as_bytes()).await.unwrap();
    });
    address
}

pub(crate) async fn read_head(stream: &mut (impl AsyncReadExt + Unpin)) -> String {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await.unwrap());
    }
    String::from_utf8(head).unwrap()
}

#[tokio::test]
async fn passes_many_headers_in_the_form_that_daprd_writes() {
    let headers: Vec<_> = (0..500).map(|n| format!("X-H{n}: 1\r\n")).collect();
    let request = format!("GET / HTTP/1.1\r\nHost: a\r\n{}\r\n", headers.concat());
    for entry in [
        to_daprd(header_mirror().await),
        to_app(header_mirror().await).await,
    ] {
        let mut client = TcpStream::connect(entry).await.unwrap();
        client.write_all(request.as_bytes()).await.unwrap();
        let response = read_head(&mut client).await;
        assert!(
            headers.iter().all(|header| response.contains(header)),
            "{response}"
        );
    }
}

/// Starts an HTTP/2 server that returns the header `x-large` as a trailer.
async fn trailer_mirror() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        let (client, _) = listener.accept().await.unwrap();
        let mut connection = h2::server::handshake(client).await.unwrap();
        while let Some(Ok((request, mut response))) = connection.accept().await {
            let mut trailers = request.headers().clone();
            trailers.remove("content-type");
            let body = response.send_response(http::Response::new(()), false);
            body.unwrap().send_trailers(trailers).unwrap();
        }
    });
    address
}

#[tokio::test]
async fn passes_large_metadata_in_both_directions() {
    let large = "x".repeat(60_000);
    for entry in [
        to_daprd(trailer_mirror().await),
        to_app(trailer_mirror().await).await,
    ] {
        let stream = TcpStream::connect(entry).await.unwrap();
        let (mut client, connection) = h2::client::handshake(stream).await.unwrap();
        tokio::spawn(connection);
        let request = Request::post("http://a/a.Service/Method")
            .header("content-type", "application/grpc")
            .header("x-large", &large);
        let (response, _) = client
            .send_request(request.body(()).unwrap(), true)
            .unwrap();
        let trailers = response.await.unwrap().into_body().trailers().await;
        assert!(trailers.unwrap().unwrap()["x-large"] == large);
    }
}

#[tokio::test]
async fn call_waits_for_an_instance_that_is_starting() {
    let address = unused_address().await;
    let daprd = Backend::start(echo).await;
    let caller = Caller::new(outbound(address, ""), Http::One);
    let start_later = async {
        sleep(Duration::from_millis(300)).await;
        replica_at(
            Listener::bind(&[address], 100).unwrap(),
            daprd.address,
            KEYS,
        )
    };
    let (response, _) = tokio::join!(caller.call("POST", "/", &[], "body"), start_later);
    assert_eq!(response.body, "body");
}

/// A call that races with a GOAWAY frame can be lost.
#[tokio::test]
async fn replica_does_not_close_the_old_connections_of_a_relay() {
    let daprd = Backend::echo().await;
    let lifetime = ConnectionLifetime {
        max_age: Duration::from_millis(10),
        ..no_max_age()
    };
    let tap = Tap::start(replica_with(port(100), daprd.address, KEYS, lifetime)).await;
    let caller = Caller::new(outbound(tap.address, ""), Http::Two);
    let call = async || {
        assert_eq!(caller.call("POST", "/", &[], "body").await.body, "body");
        sleep(Duration::from_millis(50)).await;
        tap.connections.lock().unwrap().len()
    };
    let connections = call().await;
    for _ in 0..5 {
        assert_eq!(call().await, connections);
    }
}

#[tokio::test]
async fn probe_of_a_pod_at_its_limit_passes() {
    let daprd = Backend::slow(&Arc::default(), "").await;
    let relay = to_daprd(daprd.address);
    let [busy, caller] = [(); 2].map(|()| Caller::new(relay, Http::Two));
    let limit = open_guard().bounds.requests as usize;
    let probe = async {
        until("the pod is at its limit", async || {
            daprd.requests().len() == limit
        })
        .await;
        assert_eq!(caller.get("/v1.0/metadata").await.status, 429);
        assert_eq!(caller.get("/v1.0/healthz/outbound").await.status, 200);
    };
    tokio::select! {
        _ = join_all((0..limit).map(|_| busy.get("/slow"))) => panic!("the calls have ended"),
        () = probe => {}
    }
}

#[tokio::test]
async fn moving_actor_is_deactivated_although_its_pod_is_at_its_limit() {
    let old = Backend::slow(&Arc::default(), "").await;
    let new = Backend::echo().await;
    let endpoints = [&old, &new].map(|app| {
        let limit = ConcurrencyLimit::new(NonZeroU32::new(1));
        let channel = AppChannel {
            limit,
            ..channel(app.address)
        };
        Endpoint::bare(Destination::Relay(inbound(
            channel,
            keys(KEYS, Role::Relay),
        )))
    });
    let [mut old_pod, new_pod] = endpoints;
    let options = ForwarderOptions {
        endpoints: vec![old_pod.clone()],
        pods: PodChannel {
            relays: Some((keys(KEYS, Role::Replica), 1)),
            ..PodChannel::default()
        },
        ..ForwarderOptions::default()
    };
    let replica = forwarding(options).await;
    let daprd = Caller::new(replica.address, Http::One);
    let call_actor = || daprd.call("PUT", "/actors/Counter/1/method/add", &[], "");
    call_actor().await;
    let move_actor = async {
        until("the pod is busy", async || old.requests().len() == 2).await;
        old_pod.state = State::Terminating;
        replica.forwarder.set_endpoints(vec![old_pod, new_pod]);
        call_actor().await
    };
    tokio::select! {
        _ = daprd.get("/slow") => panic!("the call has ended"),
        response = move_actor => assert_eq!(response.status, 207),
    }
    assert_eq!(old.paths()[2..], ["DELETE /actors/Counter/1"]);
}

#[tokio::test]
async fn accepts_the_sloppy_response_headers_that_daprd_accepts() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let caller = Caller::new(to_app(listener.local_addr().unwrap()).await, Http::One);
    let app = async {
        let (mut relay, _) = listener.accept().await.unwrap();
        read_head(&mut relay).await;
        let head = b"HTTP/1.1 204 OK\r\nx-a : a\r\nx-b: b\r\n c\r\nx c: d\r\n\r\n";
        relay.write_all(head).await.unwrap();
    };
    let (response, ()) = tokio::join!(caller.get("/"), app);
    assert_eq!(response.status, 204);
    assert_eq!(response.headers["x-a"], "a");
}

/// Discards all packets for a socket, as if its node were unreachable.
pub(crate) fn cut_off(connection: &impl AsFd) {
    /// The BPF program `ret #0`.
    const DROP_ALL: [SockFilter; 1] = [SockFilter::new(0x06, 0, 0, 0)];
    SockRef::from(connection).attach_filter(&DROP_ALL).unwrap();
}

/// All gRPC calls of an app share one connection, so they would all wait for the lost node.
#[tokio::test]
#[ignore = "needs root"]
async fn gives_up_a_replica_on_a_lost_node_but_not_after_a_brief_outage() {
    let daprd = Backend::slow(&Arc::default(), "").await;
    let replica = replica_at(port(100), daprd.address, KEYS);
    let node = Tap::start(replica).await;
    let caller = Caller::new(outbound(node.address, ""), Http::Two);
    let mut call = pin!(caller.call("GET", "/slow", &[], ""));
    tokio::select! {
        _ = &mut call => panic!("the replica has not responded"),
        () = until("daprd has the call", async || !daprd.requests().is_empty()) => {}
    }
    node.connections.lock().unwrap().iter().for_each(cut_off);
    let during_brief_outage = timeout(Duration::from_secs(7), &mut call).await;
    assert!(during_brief_outage.is_err());
    let response = timeout(Duration::from_secs(18), call).await;
    assert_eq!(response.expect("the call is stuck").status, 502);
}
