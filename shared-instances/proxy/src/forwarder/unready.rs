//! Sends daprd's startup requests to pods that are not ready.
//!
//! An app may become ready only after daprd has started, and a sidecar starts without regard to
//! readiness.

use std::time::Duration;

use futures::{StreamExt, stream::FuturesUnordered};
use http::{StatusCode, request::Parts};
use tokio::time::{sleep, timeout};

use super::{
    balancer::Balancer,
    dispatcher::{Delivered, Dispatcher},
};
use crate::body::ReplayBody;

/// Maximum number of pods that are asked at once.
const MAX_PODS: usize = 16;
/// Time that a pod has for its response.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Delay before the pods are asked again.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// Asks the pods until the app responds in one of them. Asks none while a pod is ready. The caller
/// must limit the time.
pub(super) async fn ask(balancer: &Balancer, dispatcher: &Dispatcher, parts: &Parts) -> Delivered {
    let body = ReplayBody::without_content(&parts.headers);
    loop {
        let pods = balancer.read(|routing| routing.pool().starting());
        let ask = |ip| timeout(TIMEOUT, dispatcher.try_pod(ip, parts, body.clone()));
        let mut responses: FuturesUnordered<_> = pods.into_iter().take(MAX_PODS).map(ask).collect();
        while let Some(response) = responses.next().await {
            if let Some(delivered) = response.ok().flatten().filter(is_final) {
                return delivered;
            }
        }
        sleep(RETRY_INTERVAL).await;
    }
}

/// daprd would take the error of a pod that is warming up for an app without subscriptions or actors.
/// Status 501 only means that the app does not handle the request.
fn is_final(delivered: &Delivered) -> bool {
    let status = delivered.response.status();
    let has_failed = status.is_server_error() && status != StatusCode::NOT_IMPLEMENTED;
    !has_failed && !delivered.is_gateway_error()
}
