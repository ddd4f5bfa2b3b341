//! The relay, which lets an app that was written for a sidecar use a shared instance.
//!
//! ```text
//! app --127.0.0.1:3500, 50001--> relay --with the API token--> instance
//! app <--127.0.0.1:<app port>--- relay <--with the app token-- instance
//! ```

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use http::{HeaderValue, Request, Response, request::Parts};
use hyper::body::Incoming;
use parking_lot::Mutex;
use tokio::{
    net::lookup_host,
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;
use trilby_net::Listener;
use trilby_proxy_core::{route::TOKEN, token::Tokens};

use crate::{
    body::{Body, ReplayBody},
    request_protocol::RequestProtocol,
    response::Rejection,
    server::{App, ConnectionLifetime, IDLE_TIMEOUT, Server},
    upstream::{self, SendError, Upstream},
};

/// How long a call waits for the instance to accept a connection. The first pod of an app starts
/// before its instance does.
const INSTANCE_WAIT: Duration = Duration::from_secs(30);
/// Delay before a refused connection is tried again.
pub(crate) const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Maximum number of calls on one connection. It exceeds the instance's limit for a pod, so that calls
/// that wait for a workflow cannot block the results of its worker.
const MAX_CALLS: u32 = 1_024;

/// One port of the relay.
#[derive(Debug)]
pub struct Relay {
    host: String,
    port: u16,
    /// The address of `host`, until it refuses a connection.
    address: Mutex<Option<SocketAddr>>,
    /// How long a call waits for the destination to accept a connection.
    wait: Duration,
    /// The token that clients must present, if any.
    required: Option<Tokens>,
    /// Canceled when a call has failed because the destination refuses connections.
    refused: CancellationToken,
    upstream: Upstream,
}

impl Relay {
    /// Creates the port on which the app reaches one port of its instance. If `token` is `None`, the
    /// app must send its own token.
    pub fn to_instance(
        host: &str,
        port: u16,
        token: Option<HeaderValue>,
        connect: Duration,
    ) -> Self {
        Self {
            host: host.to_owned(),
            port,
            address: Mutex::default(),
            wait: INSTANCE_WAIT,
            required: None,
            refused: CancellationToken::new(),
            upstream: Upstream::new(connect, None)
                .with_token(token)
                .for_replicas(),
        }
    }

    /// Creates the port on which the instance reaches the app. The app may rely on listening only on
    /// loopback, so each call must have `token`.
    pub fn to_app(app: SocketAddr, token: &str, connect: Duration) -> Self {
        let mut required = Tokens::new(Duration::ZERO);
        required.replace(token, Instant::now().into_std());
        Self {
            wait: Duration::ZERO,
            required: Some(required),
            upstream: Upstream::new(connect, None),
            ..Self::to_instance(&app.ip().to_string(), app.port(), None, connect)
        }
    }

    /// Returns a token that is canceled when the destination has refused a call.
    pub(crate) fn refused(&self) -> CancellationToken {
        self.refused.clone()
    }

    /// Serves clients on `listener` until shutdown.
    pub async fn serve(self, listener: Listener, lifetime: ConnectionLifetime) {
        let server = Server {
            app: Arc::new(self),
            tls: None,
            windows: upstream::windows(MAX_CALLS),
            first_call: IDLE_TIMEOUT,
            lifetime,
        };
        server.run(listener).await;
    }

    fn is_authenticated(&self, parts: &Parts) -> bool {
        let presented = parts.headers.get(TOKEN).map(HeaderValue::as_bytes);
        let now = Instant::now().into_std();
        let required = self.required.as_ref();
        required.is_none_or(|tokens| tokens.accepts(presented.unwrap_or_default(), now))
    }

    async fn send(
        &self,
        upstream: &Upstream,
        parts: &Parts,
        body: ReplayBody,
    ) -> Result<Response<Incoming>, SendError> {
        let deadline = Instant::now() + self.wait;
        loop {
            if let Some(address) = self.resolve().await {
                match upstream.send(address, parts, body.clone()).await {
                    Err(SendError::NotSent) => *self.address.lock() = None,
                    sent => return sent,
                }
            }
            if Instant::now() >= deadline {
                self.refused.cancel();
                return Err(SendError::NotSent);
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    async fn resolve(&self) -> Option<SocketAddr> {
        if let Some(address) = *self.address.lock() {
            return Some(address);
        }
        let found = lookup_host((&*self.host, self.port)).await;
        let found = found.inspect_err(|error| tracing::debug!(%error, "failed to resolve host"));
        let address = found.ok()?.next();
        *self.address.lock() = address;
        address
    }
}

impl App for Arc<Relay> {
    type Connection = Upstream;

    /// Gives each connection its own HTTP/2 connection, so that a workflow worker's results reach the
    /// replica that has its stream.
    fn accept(&self, _client: IpAddr) -> Option<Upstream> {
        Some(self.upstream.with_lasting_http2())
    }

    async fn call(&self, upstream: Arc<Upstream>, request: Request<Incoming>) -> Response<Body> {
        let grpc = RequestProtocol::of(&request).expects_grpc_status();
        let (parts, body) = request.into_parts();
        if !self.is_authenticated(&parts) {
            return Rejection::Unauthenticated
                .response(grpc, "the app token is missing or invalid");
        }
        let (rejection, action) = match self.send(&upstream, &parts, ReplayBody::new(body)).await {
            Ok(response) => return response.map(Body::new),
            Err(SendError::NotSent) => (Rejection::Unavailable, "failed to connect"),
            Err(SendError::Broken(error)) => {
                (Rejection::after_sending(&*error), "lost the connection")
            }
        };
        let message = format!("the relay {action} to {}:{}", self.host, self.port);
        rejection.log(&message);
        rejection.response(grpc, &message)
    }
}
