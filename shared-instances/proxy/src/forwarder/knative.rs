//! Delivers calls through Knative's ingress, whose own errors look like responses of the app.

use std::{sync::Arc, time::Duration};

use http::{HeaderValue, Request, Response, StatusCode, request::Parts};
use hyper::body::Incoming;
use tokio::time::{sleep, timeout};
use trilby_proxy_core::{hold_queue::HoldError, route::AppCall};

use super::{Forwarder, call_permit::CallPermit, deliver::Failure};
use crate::{body::ReplayBody, headers};

/// Delay before a startup request is sent again.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const GRPC_UNIMPLEMENTED: &str = "12";
const GRPC_UNAVAILABLE: &str = "14";

type Delivered = Result<(Response<Incoming>, CallPermit), Failure>;

impl Forwarder {
    /// Sends one of the requests that daprd makes only once to a Knative Service, and retries it for
    /// up to `startup_timeout`.
    pub(super) async fn deliver_to_knative(
        self: &Arc<Self>,
        parts: &Parts,
        startup_timeout: Duration,
    ) -> Delivered {
        let delivered = timeout(startup_timeout, self.deliver_startup_request(parts)).await;
        delivered.map_err(|_| HoldError::NoEndpoint.into())
    }

    /// Repeats a request until the app itself responds. daprd would interpret an error of the
    /// ingress as an app without subscriptions, and would not ask again.
    async fn deliver_startup_request(
        self: &Arc<Self>,
        parts: &Parts,
    ) -> (Response<Incoming>, CallPermit) {
        let body = ReplayBody::without_content(&parts.headers);
        loop {
            if self.has_route(parts).await
                && let Ok((response, permit)) = self.deliver(parts, &body, &AppCall::Once).await
                && !is_gateway_error(&response)
            {
                return (response, permit);
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Returns true if the ingress has a route to the Knative Service. Knative responds to this
    /// probe without starting the app (Knative networking: `pkg/http/probe/handler.go`).
    async fn has_route(self: &Arc<Self>, like: &Parts) -> bool {
        let (mut probe, ()) = Request::new(()).into_parts();
        probe.version = like.version;
        for (name, value) in [("k-network-probe", "probe"), ("k-network-hash", "trilby")] {
            probe.headers.insert(name, HeaderValue::from_static(value));
        }
        let delivered = self
            .deliver(&probe, &ReplayBody::empty(), &AppCall::Once)
            .await;
        delivered.is_ok_and(|(response, _)| !is_not_found(&response))
    }
}

/// Returns true if the responding server has no route for the request.
pub(super) fn is_not_found(response: &Response<Incoming>) -> bool {
    response.status() == StatusCode::NOT_FOUND || has_grpc_status(response, GRPC_UNIMPLEMENTED)
}

/// Returns true if the response comes from a proxy that could not reach the app.
pub(super) fn is_gateway_error(response: &Response<Incoming>) -> bool {
    matches!(response.status().as_u16(), 502..=504) || has_grpc_status(response, GRPC_UNAVAILABLE)
}

fn has_grpc_status(response: &Response<Incoming>, code: &str) -> bool {
    let status = response.headers().get("grpc-status");
    headers::is_grpc(response.headers()) && status.is_some_and(|status| status == code)
}
