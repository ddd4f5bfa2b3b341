//! Limits the number, the size and the lifetime of a key's requests.

use std::sync::Arc;

use http::Request;
use http_body_util::Limited;
use hyper::body::Body as _;
use tower::ServiceExt;
use trilby_proxy_core::{api::Call, route};

use super::{
    authenticate::KeyRequest,
    keys::KeyPermit,
    metered::Metered,
    rejected::Rejected,
    service::{Outcome, Stack},
    state::Hosted,
};
use crate::{
    body::{Body, GuardedBody},
    metrics::Direction,
    request_protocol::RequestProtocol,
};

/// A request that is within its key's limits.
pub(super) struct Admitted {
    /// The permit must live until the response has ended, or until the tunnel has closed.
    pub(super) permit: Arc<KeyPermit>,
    pub(super) call: Call,
    pub(super) protocol: RequestProtocol,
    pub(super) http: Request<Body>,
}

/// Applies the key's limits, and the limit on the size of an HTTP body.
pub(super) async fn limit(
    hosted: Arc<Hosted>,
    request: KeyRequest,
    inner: Stack<Admitted>,
) -> Outcome {
    let KeyRequest {
        key,
        call,
        protocol,
        http,
    } = request;
    let worker_call = match protocol {
        RequestProtocol::Grpc => route::worker_call(http.uri().path()),
        _ => None,
    };
    let permit = hosted.keys.begin(key, worker_call)?;
    let max = hosted.settings.max_body;
    let http = match protocol {
        RequestProtocol::Grpc => http.map(Body::new),
        _ if http.body().size_hint().lower() > max as u64 => return Err(Rejected::too_large(max)),
        _ => http.map(|body| Body::new(Limited::new(body, max))),
    };
    inner
        .oneshot(Admitted {
            permit: Arc::new(permit),
            call,
            protocol,
            http,
        })
        .await
}

/// Meters both bodies of a request, and terminates them and the request when the key is revoked.
/// The body of the response keeps the request's permit.
pub(super) async fn end_on_revocation(
    _: Arc<Hosted>,
    mut admitted: Admitted,
    inner: Stack<Admitted>,
) -> Outcome {
    let permit = admitted.permit.clone();
    let key = &permit.key;
    let is_grpc = admitted.protocol == RequestProtocol::Grpc;
    admitted.http = admitted
        .http
        .map(|body| Body::new(Metered::new(body, key, Direction::Received, false)));
    let outcome = key
        .revoked
        .run_until_cancelled(inner.oneshot(admitted))
        .await;
    // A revocation also aborts the request's body, which would look like a failure of daprd.
    let outcome = outcome.filter(|outcome| outcome.is_ok() || !key.revoked.is_cancelled());
    let response = outcome.ok_or_else(Rejected::revoked)??;
    let response = response.map(|body| Metered::new(body, key, Direction::Sent, is_grpc));
    Ok(response.map(|body| GuardedBody::boxed(body, permit)))
}
