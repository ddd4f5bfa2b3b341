//! Handles a request from a client that uses an API key or port forwarding.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use http::{HeaderMap, Request, Response, Version, request::Parts};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::body::{Body as _, Incoming};
use tokio::time::timeout;
use trilby_proxy_core::{
    access::{Access, Denied, GRPC_PREFIX_BYTES},
    building_block,
    route::{self, ApiCall},
};
use trilby_tunnel::Refusal;

use super::{Authorization, Hosted, keys::Key, metered::Metered};
use crate::{
    body::{Body, GuardedBody, ReplayBody},
    guard::mark_invocation,
    headers,
    metrics::{Direction, GaugeGuard, Side},
    response::{self, Rejection},
    upstream::{SendError, Upstream},
};

/// Timeout for receiving a message that the proxy must check before it forwards the message.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(30);

/// An error that the proxy returns to a client.
#[derive(Debug)]
pub(super) struct Rejected {
    pub(super) rejection: Rejection,
    /// The explanation, in plain ASCII.
    message: String,
}

/// A partly received message. It counts toward its key's buffered bytes until it is dropped.
struct Buffer<'a> {
    key: &'a Key,
    bytes: Vec<u8>,
}

// === impl Hosted ===

impl Hosted {
    pub(super) async fn respond(
        self: &Arc<Self>,
        authorization: Authorization,
        request: Request<Incoming>,
    ) -> Response<Body> {
        let grpc = headers::is_grpc(request.headers());
        let in_flight = GaugeGuard::new(self.metrics.in_flight(Side::Api));
        let result = match authorization {
            Authorization::Key => self.respond_to_key(request).await,
            Authorization::PortForward if is_connect(&request) => self.connect(request, None),
            Authorization::PortForward => {
                let (parts, body) = request.into_parts();
                let upstream = &self.upstream;
                self.forward(upstream, parts, ReplayBody::new(body)).await
            }
        };
        match result {
            Ok(response) => response.map(|body| GuardedBody::boxed(body, in_flight)),
            Err(rejected) => {
                self.metrics.rejected(Side::Api, rejected.reason());
                rejected.response(grpc)
            }
        }
    }

    async fn respond_to_key(
        self: &Arc<Self>,
        request: Request<Incoming>,
    ) -> Result<Response<Body>, Rejected> {
        let key = self.keys.find(request.headers())?;
        let api = if is_connect(&request) {
            building_block::CONNECT
        } else {
            building_block::of(request.uri().path())
        };
        let result = self.call_with_key(&key, request).await;
        match &result {
            Ok(response) => key.meter.responded(api, response),
            Err(rejected) => key.meter.rejected(api, rejected.rejection.http()),
        }
        result
    }

    async fn call_with_key(
        self: &Arc<Self>,
        key: &Arc<Key>,
        request: Request<Incoming>,
    ) -> Result<Response<Body>, Rejected> {
        let permit = self.keys.begin(key)?;
        if is_connect(&request) {
            return self.connect(request, Some(permit));
        }
        let (parts, body) = request.into_parts();
        let grpc = is_grpc(&parts);
        let forwarded = async {
            let body = Metered::new(Body::new(body), key, Direction::Received, false);
            let body = self.checked_body(key, &parts, body).await?;
            self.forward(&key.upstream, parts, body).await
        };
        let response = key.revoked.run_until_cancelled(forwarded).await;
        // A revocation also aborts the request's body, which would look like a failure of daprd.
        let response = response.filter(|response| response.is_ok() || !key.revoked.is_cancelled());
        let response = response.ok_or_else(Rejected::revoked)??;
        let metered = |body| Metered::new(body, key, Direction::Sent, grpc);
        Ok(response.map(|body| GuardedBody::boxed(metered(body), permit)))
    }

    /// Checks that the key may send this request, and returns the body to forward.
    async fn checked_body(
        &self,
        key: &Key,
        parts: &Parts,
        body: Metered,
    ) -> Result<ReplayBody, Rejected> {
        let (grant, max) = (key.grant(), self.settings.max_body);
        let access = Access {
            namespace: &self.settings.namespace,
            allow: &grant.allow,
        };
        let Some(method) = access.check(parts.uri.path(), &parts.headers)? else {
            return match is_grpc(parts) {
                true => Ok(ReplayBody::new(body)),
                false if body.size_hint().lower() > max as u64 => Err(self.too_large()),
                false => Ok(ReplayBody::new(Limited::new(body, max))),
            };
        };
        let message = timeout(MESSAGE_TIMEOUT, self.read_message(key, Body::new(body))).await;
        let message = message.map_err(|_| Denied::Unreadable)??;
        access.check_message(method, &message)?;
        Ok(ReplayBody::Own(message.into()))
    }

    /// Reads a whole gRPC request. All of a key's requests together may hold two of the largest size.
    async fn read_message(&self, key: &Key, mut body: Body) -> Result<Vec<u8>, Rejected> {
        let max = self.settings.max_body.saturating_add(GRPC_PREFIX_BYTES);
        let mut buffer = Buffer {
            key,
            bytes: Vec::new(),
        };
        while let Some(frame) = body.frame().await {
            let data = frame
                .map_err(|_| Denied::Unreadable)?
                .into_data()
                .unwrap_or_default();
            if buffer.bytes.len() + data.len() > max {
                return Err(self.too_large());
            }
            if buffer.append(&data) > max.saturating_mul(2) {
                let message =
                    "too many large invocations with this API key are being received at once";
                return Err(Rejected::new(Rejection::Exhausted, message));
            }
        }
        Ok(buffer.bytes.clone())
    }

    async fn forward(
        &self,
        upstream: &Upstream,
        mut parts: Parts,
        body: ReplayBody,
    ) -> Result<Response<Body>, Rejected> {
        let (settings, grpc) = (&self.settings, is_grpc(&parts));
        if route::api_call(parts.method.as_str(), parts.uri.path()) == ApiCall::Shutdown {
            self.metrics.rejected(Side::Api, "shutdown");
            return Ok(response::done(grpc));
        }
        self.replace_token(&mut parts.headers);
        mark_invocation(&mut parts);
        let to = if grpc {
            settings.daprd_grpc
        } else {
            settings.daprd_http
        };
        match upstream.send(to, &parts, body).await {
            Ok(response) => Ok(response.map(Body::new)),
            Err(error) if error.is_caused_by::<LengthLimitError>() => Err(self.too_large()),
            Err(SendError::NotSent) => Err(Rejected::new(
                Rejection::Unavailable,
                "failed to connect to daprd",
            )),
            Err(SendError::Broken(_)) => Err(Rejected::new(
                Rejection::Broken,
                "the connection to daprd was lost",
            )),
        }
    }

    /// Removes the client's key, which daprd would otherwise pass on to the apps that it calls.
    fn replace_token(&self, headers: &mut HeaderMap) {
        headers.remove(route::TOKEN);
        if let Some(token) = self.settings.daprd_token.header() {
            headers.insert(route::TOKEN, token);
        }
    }

    fn too_large(&self) -> Rejected {
        let max = self.settings.max_body;
        let message = format!("the request is larger than {max} bytes (dapr.io/max-body-size)");
        Rejected::new(Rejection::TooLarge, message)
    }
}

// === impl Buffer ===

impl Buffer<'_> {
    /// Appends `data`, and returns the total size of the key's buffers.
    fn append(&mut self, data: &[u8]) -> usize {
        self.bytes.extend_from_slice(data);
        self.key.buffered.fetch_add(data.len(), Ordering::Relaxed) + data.len()
    }
}

impl Drop for Buffer<'_> {
    fn drop(&mut self) {
        self.key
            .buffered
            .fetch_sub(self.bytes.len(), Ordering::Relaxed);
    }
}

// === impl Rejected ===

impl Rejected {
    pub(super) fn new(rejection: Rejection, message: impl std::fmt::Display) -> Self {
        let message = message.to_string();
        Self { rejection, message }
    }

    fn revoked() -> Self {
        Self::new(Rejection::Unauthenticated, super::metered::REVOKED)
    }

    /// Returns the value of the `reason` metric label.
    fn reason(&self) -> &'static str {
        match self.rejection {
            Rejection::Unauthenticated => "key",
            Rejection::Denied => "denied",
            Rejection::Exhausted => "key_limit",
            Rejection::TooLarge => "too_large",
            Rejection::Invalid | Rejection::Duplicate => "tunnel",
            Rejection::Unavailable => "unreachable",
            Rejection::Broken => "broken",
        }
    }

    fn response(&self, grpc: bool) -> Response<Body> {
        let mut response = self.rejection.response(grpc, &self.message);
        if let Ok(message) = self.message.parse() {
            response.headers_mut().insert(Refusal::HEADER, message);
        }
        response
    }
}

impl From<Denied> for Rejected {
    fn from(denied: Denied) -> Self {
        Self::new(Rejection::Denied, denied)
    }
}

fn is_connect(request: &Request<Incoming>) -> bool {
    request.uri().path() == trilby_tunnel::PATH
}

fn is_grpc(parts: &Parts) -> bool {
    parts.version == Version::HTTP_2 && headers::is_grpc(&parts.headers)
}
