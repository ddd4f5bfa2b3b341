//! Asks an endpoint which events it can handle.

use std::time::{Duration, Instant};

use http::{
    Method,
    header::{CONTENT_TYPE, HeaderName, TE},
    request::Parts,
};
use tokio::time::timeout;
use trilby_proxy_core::{
    hold_queue::HoldError,
    route::TOKEN,
    sources::{self, Sources},
};
use trilby_runtime::{BoxError, chain};

use super::balancer::{Balancer, CallPermit};
use crate::{
    body::{Body, ReplayBody, read_whole},
    upstream::{SendError, Upstream, own_request},
};

/// Time that an endpoint has for its response. Its events go to the other endpoints meanwhile.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Sends the startup request with this path in the protocol of `event`, and records the response.
pub(super) async fn ask(
    balancer: &Balancer,
    upstream: &Upstream,
    permit: CallPermit,
    path: String,
    event: &Parts,
) -> Result<(), HoldError> {
    let endpoint = permit.destination();
    let request = own_request_like(event, sources::request_method(&path), &path);
    let asking = async {
        let body = ReplayBody::without_content(&request.headers);
        let response = match upstream.send(endpoint, request.clone(), body).await {
            Ok(response) => response,
            Err(SendError::NotSent) => return Ok(None),
            Err(SendError::Broken(error)) => return Err(error),
        };
        let status = response.status().as_u16();
        let body = read_whole(Body::new(response.into_body())).await?;
        Ok::<_, BoxError>(Some(sources::declared(
            request.method.as_str(),
            &path,
            status,
            &body,
        )))
    };
    let sources = match timeout(TIMEOUT, asking)
        .await
        .unwrap_or_else(|elapsed| Err(elapsed.into()))
    {
        Ok(Some(sources)) => sources,
        Ok(None) => return permit.refused(),
        Err(error) => {
            tracing::debug!(%endpoint, path, error = chain(&*error), "failed to read the app's handlers");
            Sources::new()
        }
    };
    balancer.change_handlers(|handlers| handlers.record(endpoint, path, sources, Instant::now()));
    Ok(())
}

/// Builds a request with the protocol and the app token of daprd's call `like`.
pub(super) fn own_request_like(like: &Parts, method: Method, path: &str) -> Parts {
    let mut request = own_request(method, path);
    request.version = like.version;
    for name in [HeaderName::from_static(TOKEN), CONTENT_TYPE, TE] {
        if let Some(value) = like.headers.get(&name) {
            request.headers.insert(name, value.clone());
        }
    }
    request
}
