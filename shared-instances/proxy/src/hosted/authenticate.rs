//! Finds out who sent a request.

use std::sync::Arc;

use http::{HeaderValue, Request};
use tower::ServiceExt;
use tracing::Span;
use trilby_model::shared::key::TokenDigest;
use trilby_proxy_core::{api::Call, route::TOKEN};

use super::{
    Hosted,
    connect::is_tunnel,
    keys::Key,
    rejected::Rejected,
    stack::{Outcome, Stack},
};
use crate::{body::Body, headers, response::Rejection};

/// A request with a valid API key. The later layers act on `call`, and never interpret the path or
/// the headers again.
pub(super) struct KeyRequest {
    pub(super) key: Arc<Key>,
    pub(super) call: Call,
    pub(super) http: Request<Body>,
}

/// Requires an API key that has not expired, and classifies the request.
pub(super) async fn authenticate(
    hosted: Arc<Hosted>,
    http: Request<Body>,
    inner: Stack<KeyRequest>,
) -> Outcome {
    let key = hosted.keys.find(http.headers())?;
    let call = classify(&http);
    let grant = key.grant();
    Span::current()
        .record("key", &*grant.name)
        .record("api", call.label());
    let has_expired = grant.is_expired(trilby_runtime::now());
    if let Some(expiry) = grant.expires_at.filter(|_| has_expired) {
        key.meter
            .rejected(call.label(), Rejection::Unauthenticated.http());
        let message = format!("the API key expired at {expiry}; create a new key");
        return Err(Rejected::new(Rejection::Unauthenticated, message));
    }
    inner.oneshot(KeyRequest { key, call, http }).await
}

/// Requires the token that the connection's preface named.
pub(super) async fn require_preface_token(
    _: Arc<Hosted>,
    request: Request<Body>,
    inner: Stack<Request<Body>>,
) -> Outcome {
    let token = request.headers().get(TOKEN).map(HeaderValue::as_bytes);
    if request.extensions().get() != Some(&TokenDigest::of(token.unwrap_or_default())) {
        let message = "send the value of DAPR_API_TOKEN in the dapr-api-token header";
        return Err(Rejected::new(Rejection::Unauthenticated, message));
    }
    inner.oneshot(request).await
}

fn classify(request: &Request<Body>) -> Call {
    if is_tunnel(request) {
        Call::Tunnel
    } else if headers::is_grpc_call(request) {
        Call::of_grpc(request.uri(), request.headers())
    } else {
        Call::of_http(request.method(), request.uri(), request.headers())
    }
}
