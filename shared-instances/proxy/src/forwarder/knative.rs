//! Delivers calls through Knative's ingress, whose own errors look like responses of the app.

use std::time::Duration;

use http::{HeaderValue, Request, request::Parts};
use tokio::time::{sleep, timeout};
use trilby_proxy_core::{hold_queue::HoldError, route::Route};
use trilby_runtime::{BoxError, chain};

use super::{
    dispatcher::{Delivered, Dispatcher, MAX_REPEATED_BYTES},
    failure::Failure,
};
use crate::body::ReplayBody;

/// Delay before a call is sent again.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Repeats a startup request until the app itself responds, for up to `startup_timeout`. daprd would
/// interpret an error of the ingress as an app without subscriptions, and would not ask again.
pub(super) async fn deliver_startup_request(
    dispatcher: &Dispatcher,
    parts: &Parts,
    startup_timeout: Duration,
) -> Result<Delivered, Failure> {
    let body = ReplayBody::without_content(&parts.headers);
    let repeating = async {
        loop {
            match attempt(dispatcher, parts, &body).await {
                Ok(delivered) => return delivered,
                Err(error) => tracing::debug!(
                    error = chain(&*error),
                    "failed to deliver a startup request; retrying"
                ),
            }
            sleep(RETRY_INTERVAL).await;
        }
    };
    let delivered = timeout(startup_timeout, repeating).await;
    delivered.map_err(|_| HoldError::NoEndpoint.into())
}

/// Repeats an event while the ingress has no route to the Service, until daprd cancels it. Some
/// Components discard an event whose delivery has failed.
pub(super) async fn deliver_event(
    dispatcher: &Dispatcher,
    parts: &Parts,
    body: &ReplayBody,
    route: &Route<'_>,
) -> Result<Delivered, Failure> {
    let read = body.repeatable(MAX_REPEATED_BYTES).await;
    let Some(body) = read.map_err(|error| Failure::Broken(error.into()))? else {
        return dispatcher.deliver(parts, body, route).await;
    };
    loop {
        let delivered = dispatcher.deliver(parts, &body, route).await?;
        if !delivered.is_not_found() && !delivered.is_gateway_error() {
            return Ok(delivered);
        }
        let is_routed = || async { has_route(dispatcher, parts).await.unwrap_or(false) };
        let was_routed = is_routed().await;
        // The ingress learns of a deleted Service later than the components behind it.
        sleep(RETRY_INTERVAL).await;
        if was_routed && is_routed().await {
            return Ok(delivered);
        }
    }
}

async fn attempt(
    dispatcher: &Dispatcher,
    parts: &Parts,
    body: &ReplayBody,
) -> Result<Delivered, BoxError> {
    if !has_route(dispatcher, parts).await? {
        return Err("the ingress has no route to the Knative Service".into());
    }
    let delivered = dispatcher.deliver(parts, body, &Route::Once).await?;
    if delivered.is_gateway_error() {
        return Err("the ingress failed to reach the app".into());
    }
    Ok(delivered)
}

/// Returns true if the ingress has a route to the Knative Service. Knative responds to this probe
/// without starting the app (Knative networking: `pkg/http/probe/handler.go`).
async fn has_route(dispatcher: &Dispatcher, like: &Parts) -> Result<bool, Failure> {
    let (mut probe, ()) = Request::new(()).into_parts();
    probe.version = like.version;
    for (name, value) in [("k-network-probe", "probe"), ("k-network-hash", "trilby")] {
        probe.headers.insert(name, HeaderValue::from_static(value));
    }
    let delivered = dispatcher
        .deliver(&probe, &ReplayBody::empty(), &Route::Once)
        .await?;
    Ok(!delivered.is_not_found())
}
