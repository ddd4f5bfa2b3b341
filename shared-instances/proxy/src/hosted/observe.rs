//! Counts requests in the metrics, and logs the refused ones.

use std::sync::Arc;

use tower::ServiceExt;

use super::{
    authenticate::KeyRequest,
    service::{ClientRequest, Outcome, Stack},
    state::Hosted,
};
use crate::{
    body::GuardedBody,
    metrics::{GaugeGuard, Side},
};

/// Counts the requests in flight, and counts and logs the rejections.
pub(super) async fn count_requests(
    hosted: Arc<Hosted>,
    request: ClientRequest,
    inner: Stack<ClientRequest>,
) -> Outcome {
    let in_flight = GaugeGuard::new(hosted.metrics.in_flight(Side::Api));
    let response = inner.oneshot(request).await.inspect_err(|rejected| {
        rejected.log();
        hosted
            .metrics
            .rejected(Side::Api, rejected.rejection.reason());
    })?;
    Ok(response.map(|body| GuardedBody::boxed(body, in_flight)))
}

/// Counts a key's requests by building block and result.
pub(super) async fn count_key_usage(
    _: Arc<Hosted>,
    request: KeyRequest,
    inner: Stack<KeyRequest>,
) -> Outcome {
    let key = request.key.clone();
    let api = request.call.label();
    let outcome = inner.oneshot(request).await;
    match &outcome {
        Ok(response) => key.meter.responded(api, response),
        Err(rejected) => key.meter.rejected(api, rejected.rejection.http()),
    }
    outcome
}
