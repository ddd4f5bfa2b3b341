//! Handles a request from an app to daprd.

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Instant,
};

use http::{HeaderMap, HeaderValue, Request, Response, request::Parts};
use hyper::body::Incoming;
use trilby_proxy_core::route::{self, ApiCall, TOKEN};

use super::{Client, DaprdToken, Guard};
use crate::{
    body::{Body, GuardedBody, ReplayBody},
    headers,
    metrics::{GaugeGuard, Side},
    response::{self, Rejection},
    server::Worker,
    upstream::SendError,
};

/// Counts a request as in flight until this value is dropped.
struct Running {
    guard: Arc<Guard>,
    ip: IpAddr,
    _in_flight: GaugeGuard,
}

// === impl Guard ===

impl Guard {
    pub(super) async fn respond(
        self: &Arc<Self>,
        client: &Client,
        to: SocketAddr,
        request: Request<Incoming>,
    ) -> Response<Body> {
        let grpc = headers::is_grpc(request.headers());
        let reject = |rejection: Rejection, reason: &'static str, message: &str| {
            self.metrics.rejected(Side::Api, reason);
            rejection.response(grpc, message)
        };
        let Ok(running) = Running::begin(self, client.ip) else {
            let message = "too many concurrent requests from this client";
            return reject(Rejection::Exhausted, "requests", message);
        };
        let call = route::api_call(request.method().as_str(), request.uri().path());
        if call != ApiCall::Health && !self.is_authenticated(request.headers()) {
            return reject(
                Rejection::Unauthenticated,
                "token",
                "the API token is missing or invalid",
            );
        }
        if call == ApiCall::Shutdown {
            tracing::info!(client = %client.ip, "ignored a request to shut down the shared daprd");
            self.metrics.rejected(Side::Api, "shutdown");
            return response::done(grpc);
        }
        match self.forward(client, to, request).await {
            Ok(response) => response.map(|body| GuardedBody::boxed(body, running)),
            Err(SendError::NotSent) => reject(
                Rejection::Unavailable,
                "unreachable",
                "failed to connect to daprd",
            ),
            Err(SendError::Broken(_)) => reject(
                Rejection::Broken,
                "broken",
                "the connection to daprd was lost",
            ),
        }
    }

    async fn forward(
        &self,
        client: &Client,
        to: SocketAddr,
        request: Request<Incoming>,
    ) -> Result<Response<Incoming>, SendError> {
        let (mut parts, body) = request.into_parts();
        if self.settings.tokens.is_some() {
            // Without a token of its own, daprd would pass the client's on to the apps that it calls.
            parts.headers.remove(TOKEN);
        }
        prepare_for_daprd(&mut parts, &self.settings.daprd_token);
        client
            .upstream()
            .send(to, &parts, ReplayBody::new(body))
            .await
    }

    fn is_authenticated(&self, headers: &HeaderMap) -> bool {
        let Some(tokens) = &self.settings.tokens else {
            return true;
        };
        let presented = headers
            .get(TOKEN)
            .map_or(&[][..], |presented| presented.as_bytes());
        tokens.accepts(presented, Instant::now())
    }
}

/// Prepares an authenticated request for daprd.
pub(crate) fn prepare_for_daprd(parts: &mut Parts, daprd_token: &DaprdToken) {
    if let Some(token) = daprd_token.header() {
        parts.headers.insert(TOKEN, token);
    }
    // The forwarder must not mistake an invocation for an event.
    if route::is_invocation(parts.uri.path(), &parts.headers) {
        let mark = HeaderValue::from_static("1");
        parts.headers.insert(route::INVOKED, mark);
    }
    if let Some(worker) = parts.extensions.get::<Worker>() {
        worker.keep_connection();
    }
}

// === impl Running ===

impl Running {
    fn begin(
        guard: &Arc<Guard>,
        ip: IpAddr,
    ) -> Result<Self, trilby_proxy_core::limits::LimitExceeded> {
        guard.limits.lock().begin(ip)?;
        Ok(Self {
            guard: guard.clone(),
            ip,
            _in_flight: GaugeGuard::new(guard.metrics.in_flight(Side::Api)),
        })
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.guard.limits.lock().end(self.ip);
    }
}
