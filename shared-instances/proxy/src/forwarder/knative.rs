//! Delivers calls through Knative's ingress, whose own errors look like responses of the app.

use std::time::Duration;

use http::{HeaderValue, Request, request::Parts};
use tokio::time::{sleep, timeout};
use trilby_proxy_core::{hold_queue::HoldError, route::Route};

use super::{
    dispatcher::{Delivered, Dispatcher},
    failure::Failure,
};
use crate::body::ReplayBody;

/// Delay before a startup request is sent again.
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
            if has_route(dispatcher, parts).await
                && let Ok(delivered) = dispatcher.deliver(parts, &body, &Route::Once).await
                && !delivered.is_gateway_error()
            {
                return delivered;
            }
            sleep(RETRY_INTERVAL).await;
        }
    };
    let delivered = timeout(startup_timeout, repeating).await;
    delivered.map_err(|_| HoldError::NoEndpoint.into())
}

/// Returns true if the ingress has a route to the Knative Service. Knative responds to this probe
/// without starting the app (Knative networking: `pkg/http/probe/handler.go`).
async fn has_route(dispatcher: &Dispatcher, like: &Parts) -> bool {
    let (mut probe, ()) = Request::new(()).into_parts();
    probe.version = like.version;
    for (name, value) in [("k-network-probe", "probe"), ("k-network-hash", "trilby")] {
        probe.headers.insert(name, HeaderValue::from_static(value));
    }
    let delivered = dispatcher
        .deliver(&probe, &ReplayBody::empty(), &Route::Once)
        .await;
    delivered.is_ok_and(|delivered| !delivered.is_not_found())
}
