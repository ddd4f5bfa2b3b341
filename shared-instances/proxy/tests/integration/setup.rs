//! Helpers that start one side of the proxy on a free port: the forwarder (calls to the app) or the
//! guard (calls to daprd).

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use trilby_net::Listener;
use trilby_proxy::{
    daprd::DaprdToken,
    forwarder::{Checks, Forwarder, PodChannel, Settings},
    guard::{self, Guard},
    location::AppLocation,
    metrics::Metrics,
    replicas::{self, Replicas},
    report::Report,
    server::ConnectionLifetime,
};
use trilby_proxy_core::{endpoint::Endpoint, hold_queue::Bounds, limits, pool::Locality};
use trilby_test_process::Wait;

/// Timeout for operations that are expected to succeed.
pub(crate) const DEADLINE: Duration = Duration::from_secs(20);

/// An app whose pods the test provides.
pub(crate) const PODS: AppLocation = AppLocation::Pods {
    service: String::new(),
    port: None,
    expects_client: false,
};

/// Forwarder settings that tests can override. The other settings match production, or use shorter
/// timeouts.
pub(crate) struct ForwarderOptions {
    pub(crate) endpoints: Vec<Endpoint>,
    pub(crate) own: Option<IpAddr>,
    pub(crate) node: &'static str,
    pub(crate) hold: Duration,
    pub(crate) held: usize,
    pub(crate) location: AppLocation,
    pub(crate) client_wait: Duration,
    pub(crate) checks: Option<Checks>,
    pub(crate) report: Report,
    pub(crate) app_token: Option<&'static str>,
    pub(crate) pods: PodChannel,
}

impl Default for ForwarderOptions {
    fn default() -> Self {
        Self {
            endpoints: Vec::new(),
            own: None,
            node: "",
            hold: DEADLINE,
            held: 100,
            location: PODS,
            client_wait: DEADLINE,
            checks: None,
            report: Report::default(),
            app_token: None,
            pods: PodChannel::default(),
        }
    }
}

/// A running forwarder.
pub(crate) struct Forwarding {
    pub(crate) forwarder: Arc<Forwarder>,
    pub(crate) address: SocketAddr,
    pub(crate) stopping: CancellationToken,
}

pub(crate) fn bare(addresses: &[SocketAddr]) -> Vec<Endpoint> {
    addresses.iter().copied().map(Endpoint::bare).collect()
}

/// Starts a forwarder for these endpoints.
pub(crate) async fn forwarder_for(addresses: &[SocketAddr]) -> Forwarding {
    let endpoints = bare(addresses);
    forwarding(ForwarderOptions {
        endpoints,
        ..ForwarderOptions::default()
    })
    .await
}

/// Returns a forwarder that does not listen yet.
pub(crate) fn forwarder(options: ForwarderOptions) -> Arc<Forwarder> {
    let settings = Settings {
        locality: Locality {
            node: (!options.node.is_empty()).then(|| options.node.into()),
            zone: None,
            spill: 8,
        },
        hold: Bounds {
            calls: options.held,
            call: options.hold,
            once: DEADLINE,
        },
        connect: Duration::from_secs(1),
        own: options.own,
        location: options.location,
        client_wait: options.client_wait,
        app_token: options.app_token.map(|token| token.parse().unwrap()),
        pods: options.pods,
        checks: options.checks,
    };
    let forwarder = Forwarder::new(settings, Metrics::default(), options.report);
    forwarder.set_endpoints(options.endpoints);
    forwarder
}

pub(crate) async fn forwarding(options: ForwarderOptions) -> Forwarding {
    let forwarder = forwarder(options);
    let listener = port(100);
    let stopping = CancellationToken::new();
    let address = listener.address().unwrap();
    let lifetime = ConnectionLifetime::until_stopped(stopping.clone(), DEADLINE);
    tokio::spawn(forwarder.clone().serve(listener, lifetime));
    tokio::spawn(forwarder.clone().check(stopping.clone()));
    tokio::spawn(forwarder.clone().watch_config(stopping.clone()));
    Forwarding {
        forwarder,
        address,
        stopping,
    }
}

/// Returns the router of a replica whose daprd serves both of its APIs at `daprd`.
pub(crate) fn replicas(
    daprd: SocketAddr,
    daprd_token: &str,
    own: Option<IpAddr>,
    forwarder: Arc<Forwarder>,
) -> Arc<Replicas> {
    let settings = replicas::Settings {
        daprd_http: daprd,
        daprd_grpc: daprd,
        daprd_public: daprd,
        daprd_token: DaprdToken::new(daprd_token),
        own,
        forwards_actors: true,
        connect: Duration::from_secs(1),
    };
    Replicas::new(settings, forwarder).unwrap()
}

/// Returns [`guard::Settings`] without access checks. The limits are so high that tests never reach
/// them.
pub(crate) fn open_guard() -> guard::Settings {
    guard::Settings {
        bounds: limits::Bounds {
            connections: 100,
            requests: 100,
        },
        daprd_memory_limit: None,
        proxy_memory_limit: None,
        tokens: None,
    }
}

/// Returns connection settings without a maximum age.
pub(crate) fn no_max_age() -> ConnectionLifetime {
    ConnectionLifetime::until_stopped(CancellationToken::new(), DEADLINE)
}

/// Starts the proxy's listener for API calls, which forwards to daprd at `to`.
pub(crate) async fn guarding(
    settings: guard::Settings,
    to: SocketAddr,
    lifetime: ConnectionLifetime,
) -> SocketAddr {
    guarding_with(settings, to, lifetime, None).await
}

pub(crate) async fn guarding_with(
    settings: guard::Settings,
    to: SocketAddr,
    lifetime: ConnectionLifetime,
    tls: Option<TlsAcceptor>,
) -> SocketAddr {
    guarding_at(port(1_000), settings, to, lifetime, tls)
}

/// Serves the proxy's API side (calls to daprd) on the given listener.
pub(crate) fn guarding_at(
    listener: Listener,
    settings: guard::Settings,
    to: SocketAddr,
    lifetime: ConnectionLifetime,
    tls: Option<TlsAcceptor>,
) -> SocketAddr {
    let replicas = replicas(to, "", None, forwarder(ForwarderOptions::default()));
    let guard = Guard::new(settings, replicas, Metrics::default());
    let address = listener.address().unwrap();
    tokio::spawn(guard.serve(listener, tls, to, lifetime));
    address
}

/// Starts the proxy's listener for API calls, which sends `daprd_token` to daprd at `to`.
pub(crate) fn guarding_with_token(
    settings: guard::Settings,
    to: SocketAddr,
    daprd_token: &str,
) -> SocketAddr {
    let forwarder = forwarder(ForwarderOptions::default());
    guarding_replicas(settings, replicas(to, daprd_token, None, forwarder), to)
}

pub(crate) fn guarding_replicas(
    settings: guard::Settings,
    replicas: Arc<Replicas>,
    to: SocketAddr,
) -> SocketAddr {
    let listener = port(1_000);
    let address = listener.address().unwrap();
    let guard = Guard::new(settings, replicas, Metrics::default());
    tokio::spawn(guard.serve(listener, None, to, no_max_age()));
    address
}

/// Returns a listener on a free port. The listener allows at most `max_idle` idle connections.
pub(crate) fn port(max_idle: usize) -> Listener {
    Listener::bind(&["127.0.0.1:0".parse().unwrap()], max_idle).unwrap()
}

/// Polls `condition` until it is true. Panics after [`DEADLINE`].
pub(crate) async fn until(what: &str, condition: impl AsyncFn() -> bool) {
    let wait = Wait::new(what, DEADLINE).every(Duration::from_millis(5));
    wait.holds(condition).await.unwrap();
}
