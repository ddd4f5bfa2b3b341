//! Passes the calls from tunnels to the process on this host.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use anyhow::{Context, Result};
use axum::body::Body;
use http::{
    HeaderValue, Request, Response, StatusCode, Uri, Version,
    header::TRANSFER_ENCODING,
    uri::{Authority, Scheme},
};
use hyper::{
    body::{Body as _, Incoming},
    service::service_fn,
};
use hyper_util::{
    client::legacy::{Client, connect::HttpConnector},
    rt::TokioIo,
};
use tokio::{
    io::DuplexStream,
    net::TcpStream,
    sync::watch,
    time::{sleep, timeout},
};
use trilby_net::http2::Windows;
use trilby_runtime::chain;
use trilby_tunnel::ClientState;

use crate::report::report;

/// Interval at which the app's port is checked.
const PROBE_INTERVAL: Duration = Duration::from_millis(500);
/// Timeout for connecting to the app. On Windows, a refused connection takes 2 s for each address.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for idle connections to the app. It is below the keep-alive timeouts of common servers,
/// so that a call is never sent just as the server closes the connection.
const IDLE_TIMEOUT: Duration = Duration::from_millis(1500);
/// The windows for the requests in a tunnel, and for the app's responses. Calls beyond the number of
/// streams wait in the proxy.
const WINDOWS: Windows = Windows::streaming(512 << 10, 1_024);

/// The local process that receives the app's calls. Clones share their state.
#[derive(Clone)]
pub struct LocalApp(Arc<Shared>);

struct Shared {
    authority: Authority,
    /// The token with which calls authenticate to the process.
    token: Option<HeaderValue>,
    state: watch::Sender<ClientState>,
    is_draining: AtomicBool,
    http1: Client<HttpConnector, Incoming>,
    http2: Client<HttpConnector, Incoming>,
}

// === impl LocalApp ===

impl LocalApp {
    /// Creates the app for a process that listens on `localhost:port`. Each call carries `token` in
    /// the `dapr-api-token` header, as it would from a sidecar with `APP_API_TOKEN`.
    ///
    /// # Errors
    /// Fails if the token is not a valid header value.
    pub fn new(port: u16, token: Option<&str>) -> Result<Self> {
        let token = token.map(HeaderValue::from_str).transpose();
        Ok(Self(Arc::new(Shared {
            authority: format!("localhost:{port}").parse()?,
            token: token.context("APP_API_TOKEN is not a valid header value")?,
            state: watch::Sender::default(),
            is_draining: AtomicBool::new(false),
            http1: client(false),
            http2: client(true),
        })))
    }

    /// Asks the shared instance to send no further calls.
    pub(crate) fn drain(&self) {
        self.0.is_draining.store(true, Ordering::Relaxed);
        self.set_ready(false);
    }

    pub(crate) fn states(&self) -> watch::Receiver<ClientState> {
        self.0.state.subscribe()
    }

    /// Reports the app as ready while its port accepts connections.
    pub(crate) async fn probe(&self) -> ! {
        let address = self.0.authority.as_str();
        let mut was_open = None;
        loop {
            let connected = timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await;
            let is_open = matches!(connected, Ok(Ok(_)));
            drop(connected);
            if self.0.is_draining.load(Ordering::Relaxed) {
                std::future::pending::<!>().await;
            }
            self.set_ready(is_open);
            match (was_open.replace(is_open), is_open) {
                (None | Some(true), false) => {
                    report(format_args!(
                        "waiting for port {}; no calls are delivered until it is open",
                        self.port()
                    ));
                }
                (Some(false), true) => report(format_args!("port {} is open", self.port())),
                _ => {}
            }
            sleep(PROBE_INTERVAL).await;
        }
    }

    /// Serves the calls in a tunnel until the tunnel closes. `protocol` is the app's protocol.
    pub(crate) async fn serve(&self, stream: DuplexStream, protocol: &str) {
        let app = self.clone();
        let http2 = protocol != "http";
        let service = service_fn(move |request| {
            let app = app.clone();
            async move { Ok::<_, !>(app.call(request, http2).await) }
        });
        let mut builder = WINDOWS.server().http2_only();
        builder.http2().auto_date_header(false);
        // An error means that the tunnel closed, which the caller reports.
        let _ = builder
            .serve_connection(TokioIo::new(stream), service)
            .await;
    }

    async fn call(&self, mut request: Request<Incoming>, http2: bool) -> Response<Body> {
        self.address(&mut request, http2);
        let client = if http2 { &self.0.http2 } else { &self.0.http1 };
        match client.request(request).await {
            Ok(response) => response.map(Body::new),
            Err(error) => {
                if error.is_connect() {
                    self.set_ready(false);
                }
                report(format_args!(
                    "failed to deliver a call to port {}: {}",
                    self.port(),
                    chain(&error)
                ));
                // daprd retries after this status. A gRPC client reads it as `UNAVAILABLE`.
                let mut response = Response::new(Body::empty());
                *response.status_mut() = StatusCode::BAD_GATEWAY;
                response
            }
        }
    }

    /// Addresses a request to the local process. The instance controls only the request's path, so
    /// it cannot reach any other port or host.
    fn address(&self, request: &mut Request<Incoming>, http2: bool) {
        let mut uri = request.uri().clone().into_parts();
        uri.scheme = Some(Scheme::HTTP);
        uri.authority = Some(self.0.authority.clone());
        *request.uri_mut() = Uri::from_parts(uri).unwrap_or_default();
        if let Some(token) = self.0.token.clone() {
            request.headers_mut().insert("dapr-api-token", token);
        }
        if http2 {
            return;
        }
        *request.version_mut() = Version::HTTP_11;
        if !request.body().is_end_stream() && request.body().size_hint().exact().is_none() {
            // Without this header, hyper drops the body of a GET request.
            let chunked = HeaderValue::from_static("chunked");
            request.headers_mut().insert(TRANSFER_ENCODING, chunked);
        }
    }

    fn set_ready(&self, ready: bool) {
        self.0
            .state
            .send_if_modified(|state| std::mem::replace(&mut state.ready, ready) != ready);
    }

    fn port(&self) -> u16 {
        self.0.authority.port_u16().unwrap_or_default()
    }
}

fn client(http2: bool) -> Client<HttpConnector, Incoming> {
    let mut tcp = HttpConnector::new();
    tcp.set_nodelay(true);
    tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
    WINDOWS
        .client()
        .pool_idle_timeout(IDLE_TIMEOUT)
        .http2_only(http2)
        .build(tcp)
}
