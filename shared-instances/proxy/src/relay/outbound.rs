//! Serves the Dapr API to the app, and passes each call on to the instance.

use std::{net::IpAddr, sync::Arc, time::Duration};

use http::{HeaderValue, Request, Response, request::Parts};
use hyper::body::Incoming;
use tokio::time::{Instant, timeout};
use trilby_net::Listener;
use trilby_proxy_core::{
    route::{self, ApiCall, TOKEN},
    token::Tokens,
};

use super::{
    Inbound, MAX_CALLS, failure,
    replica::Replica,
    replicas::{INSTANCE_WAIT, Replicas},
    streams::{HttpSubscriptions, Streams},
};
use crate::{
    body::{Body, GuardedBody, ReplayBody},
    request_protocol::RequestProtocol,
    response::Rejection,
    server::{ConnectionLifetime, Handler, IDLE_TIMEOUT, Server},
    tls::RelayKeys,
    upstream::{self, Losses, Pool, Security, SendError, Timeouts},
};

/// How long a probe waits for a replica. The kubelet's default timeout is one second.
const PROBE_WAIT: Duration = Duration::from_millis(800);
/// Maximum delay before a call that no daprd has received is sent again.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// The side of the relay that carries the app's calls to the Dapr API.
#[derive(Debug)]
pub struct Outbound {
    replicas: Arc<Replicas>,
    streams: Streams,
    subscriptions: HttpSubscriptions,
    /// The token of `dapr.io/api-token-secret`, which the app must send as it must to a sidecar.
    required: Option<Tokens>,
    pool: Pool,
}

/// A connection from the app.
pub(crate) struct Connection {
    pool: Pool,
}

impl Outbound {
    /// Creates the side that calls the instance at `host` and `port`. An empty `api_token` requires
    /// none. `app` gets the updates that its subscriptions have missed.
    pub fn new(
        host: &str,
        port: u16,
        keys: RelayKeys,
        api_token: &str,
        app: Arc<Inbound>,
    ) -> Arc<Self> {
        let mut required = Tokens::new(Duration::ZERO);
        required.replace(api_token, Instant::now().into_std());
        let pool = Pool::new(Security::Relay(keys), CONNECT_TIMEOUT, Timeouts::TRILBY);
        let losses = Losses::default();
        let pool = pool.with_losses(losses.clone());
        let replicas = Arc::new(Replicas::new(host, port, pool.clone(), losses));
        Arc::new(Self {
            streams: Streams::new(replicas.clone()),
            subscriptions: HttpSubscriptions {
                replicas: replicas.clone(),
                pool: pool.clone(),
                app,
            },
            replicas,
            required: (!required.is_empty()).then_some(required),
            pool,
        })
    }

    /// Serves the app on `listener` until shutdown.
    pub async fn serve(self: Arc<Self>, listener: Listener, lifetime: ConnectionLifetime) {
        let server = Server {
            handler: self,
            windows: upstream::windows(MAX_CALLS),
            first_call: IDLE_TIMEOUT,
            lifetime,
        };
        server.run(listener).await;
    }

    /// Keeps track of a replica that takes the calls. Never returns.
    pub async fn follow_replicas(self: Arc<Self>) {
        self.replicas.follow().await;
    }

    /// Returns true if the daprd of a replica serves its API. That does not depend on the app.
    pub(super) async fn instance_responds(&self) -> bool {
        let deadline = Instant::now() + PROBE_WAIT;
        self.replicas.current(deadline).await.is_some()
    }

    pub(super) fn instance(&self) -> String {
        self.replicas.service()
    }

    fn is_authenticated(&self, parts: &Parts) -> bool {
        let Some(tokens) = &self.required else {
            return true;
        };
        let presented = parts.headers.get(TOKEN).map(HeaderValue::as_bytes);
        tokens.accepts(presented.unwrap_or_default(), Instant::now().into_std())
            || route::api_call(parts.method.as_str(), parts.uri.path()) == ApiCall::Health
    }

    async fn forward(
        &self,
        pool: &Pool,
        parts: &Parts,
        body: &ReplayBody,
        grpc: bool,
    ) -> Result<Response<Body>, SendError> {
        if grpc && let Some(response) = self.streams.respond(pool, parts, body).await {
            return Ok(response);
        }
        let send = |head| async move { self.send(pool, &head, body).await };
        if let Some(sent) = self.subscriptions.respond(parts, send).await {
            return sent;
        }
        let (response, replica) = self.send(pool, parts, body).await?;
        Ok(response.map(|body| GuardedBody::boxed(body, replica)))
    }

    /// Sends a call until a daprd receives it, and returns the response with its replica.
    async fn send(
        &self,
        pool: &Pool,
        parts: &Parts,
        body: &ReplayBody,
    ) -> Result<(Response<Incoming>, Arc<Replica>), SendError> {
        let deadline = Instant::now() + INSTANCE_WAIT;
        while let Some(replica) = self.replicas.current(deadline).await {
            match pool.send_returnable(replica.address, parts, body).await {
                Err(SendError::NotSent) if Instant::now() < deadline => {
                    timeout(RETRY_INTERVAL, replica.left()).await.ok();
                }
                sent => return Ok((sent?, replica)),
            }
        }
        Err(SendError::NotSent)
    }
}

impl Handler for Arc<Outbound> {
    type Connection = Connection;

    /// Gives each connection its own HTTP/2 connection, so that one stalled reader blocks no other.
    fn accept(&self, _client: IpAddr) -> Option<Connection> {
        Some(Connection {
            pool: self.pool.with_own_http2(),
        })
    }

    async fn call(
        &self,
        connection: Arc<Connection>,
        request: Request<Incoming>,
    ) -> Response<Body> {
        let grpc = RequestProtocol::of(&request).expects_grpc_status();
        let (parts, body) = request.into_parts();
        if !self.is_authenticated(&parts) {
            return Rejection::Unauthenticated.response(grpc, "invalid api token");
        }
        let body = ReplayBody::new(body);
        let forwarded = self.forward(&connection.pool, &parts, &body, grpc).await;
        forwarded.unwrap_or_else(|error| failure(&error, &self.instance(), grpc))
    }
}
