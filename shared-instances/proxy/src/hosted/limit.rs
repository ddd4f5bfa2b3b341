//! Limits the number, the size and the lifetime of a key's requests.

use std::sync::Arc;

use http_body_util::Limited;
use hyper::body::Body as _;
use tower::ServiceExt;

use super::{
    Hosted,
    authenticate::KeyRequest,
    keys::KeyPermit,
    metered::Metered,
    rejected::Rejected,
    stack::{Outcome, Stack},
};
use crate::{
    body::{Body, GuardedBody},
    headers,
    metrics::Direction,
};

/// A request that is within its key's limits.
pub(super) struct Admitted {
    pub(super) request: KeyRequest,
    /// A tunnel keeps the permit after its response has ended.
    pub(super) permit: Arc<KeyPermit>,
}

/// Applies the key's limits, and the limit on the size of an HTTP body.
pub(super) async fn limit(
    hosted: Arc<Hosted>,
    mut request: KeyRequest,
    inner: Stack<Admitted>,
) -> Outcome {
    let permit = Arc::new(hosted.keys.begin(&request.key)?);
    if !headers::is_grpc_call(&request.http) {
        let max = hosted.settings.max_body;
        if request.http.body().size_hint().lower() > max as u64 {
            return Err(Rejected::too_large(max));
        }
        request.http = request.http.map(|body| Body::new(Limited::new(body, max)));
    }
    let admitted = Admitted {
        request,
        permit: permit.clone(),
    };
    let response = inner.oneshot(admitted).await?;
    Ok(response.map(|body| GuardedBody::boxed(body, permit)))
}

/// Ends a request and both of its bodies when the key is revoked.
pub(super) async fn end_on_revocation(
    _: Arc<Hosted>,
    mut admitted: Admitted,
    inner: Stack<Admitted>,
) -> Outcome {
    let key = admitted.request.key.clone();
    let is_grpc = headers::is_grpc_call(&admitted.request.http);
    let metered =
        |body, direction, has_status| Body::new(Metered::new(body, &key, direction, has_status));
    admitted.request.http = admitted
        .request
        .http
        .map(|body| metered(body, Direction::Received, false));
    let outcome = key
        .revoked
        .run_until_cancelled(inner.oneshot(admitted))
        .await;
    // A revocation also aborts the request's body, which would look like a failure of daprd.
    let outcome = outcome.filter(|outcome| outcome.is_ok() || !key.revoked.is_cancelled());
    let response = outcome.ok_or_else(Rejected::revoked)??;
    Ok(response.map(|body| metered(body, Direction::Sent, is_grpc)))
}
