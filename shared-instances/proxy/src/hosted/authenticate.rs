//! Finds out who sent a request.

use std::sync::Arc;

use http::{HeaderMap, HeaderValue, Request};
use hyper::body::Incoming;
use tower::ServiceExt;
use tracing::Span;
use trilby_model::shared::key::TokenDigest;
use trilby_proxy_core::{api::Call, route::TOKEN};

use super::{
    keys::Key,
    rejected::Rejected,
    service::{ClientRequest, Outcome, Stack},
    state::Hosted,
};
use crate::{request_protocol::RequestProtocol, response::Rejection};

/// A request with a valid API key. The later layers authorize `call`, and never interpret the path
/// or the headers for that.
pub(super) struct KeyRequest {
    pub(super) key: Arc<Key>,
    pub(super) call: Call,
    pub(super) protocol: RequestProtocol,
    pub(super) http: Request<Incoming>,
}

/// Requires an API key that has not expired, and classifies the request.
pub(super) async fn authenticate(
    hosted: Arc<Hosted>,
    request: ClientRequest,
    inner: Stack<KeyRequest>,
) -> Outcome {
    if came_without_tls(request.http.headers()) {
        let message = "the request reached the Gateway without TLS; use an HTTPS listener, and \
                       replace the API key";
        return Err(Rejected::new(Rejection::Denied, message));
    }
    let key = hosted.keys.find(request.http.headers())?;
    let call = classify(&request);
    let grant = key.grant();
    Span::current()
        .record("key_name", &*grant.name)
        .record("api", call.label());
    if let Some(expiry) = grant.expires_at
        && grant.is_expired(trilby_runtime::now())
    {
        key.meter
            .rejected(call.label(), Rejection::Unauthenticated.http());
        let message = format!("the API key expired at {expiry}; create a new key");
        return Err(Rejected::new(Rejection::Unauthenticated, message));
    }
    let request = KeyRequest {
        key,
        call,
        protocol: request.protocol,
        http: request.http,
    };
    inner.oneshot(request).await
}

/// Requires the token that the connection's preface named.
pub(super) async fn require_preface_token(
    _: Arc<Hosted>,
    request: ClientRequest,
    inner: Stack<ClientRequest>,
) -> Outcome {
    let token = request.http.headers().get(TOKEN).map(HeaderValue::as_bytes);
    if request.preface_token != Some(TokenDigest::of(token.unwrap_or_default())) {
        let message = "send the value of DAPR_API_TOKEN in the dapr-api-token header";
        return Err(Rejected::new(Rejection::Unauthenticated, message));
    }
    inner.oneshot(request).await
}

/// Returns true if a Gateway reports that its client used no TLS. A route cannot require TLS, because
/// it selects its listener only by name. A mesh sidecar also sets `X-Forwarded-Proto`, but not
/// `X-Forwarded-For`.
fn came_without_tls(headers: &HeaderMap) -> bool {
    let values = headers.get_all("x-forwarded-proto").iter();
    let mut schemes = values.flat_map(|value| value.to_str().unwrap_or_default().split(','));
    let is_plain = |scheme: &str| ["http", "ws"].contains(&&*scheme.trim().to_lowercase());
    headers.contains_key("x-forwarded-for") && schemes.any(is_plain)
}

fn classify(request: &ClientRequest) -> Call {
    let http = &request.http;
    if request.asks_for_tunnel() {
        Call::Tunnel
    } else if request.protocol == RequestProtocol::Grpc {
        Call::of_grpc(http.uri(), http.headers())
    } else {
        Call::of_http(http.method(), http.uri(), http.headers())
    }
}
