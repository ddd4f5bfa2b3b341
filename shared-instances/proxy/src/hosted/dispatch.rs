//! Sends an accepted request to daprd, or turns it into a tunnel.

use std::sync::Arc;

use http::Request;
use http_body_util::LengthLimitError;
use trilby_proxy_core::{
    api::Call,
    route::{self, ApiCall},
};

use super::{Hosted, connect::is_tunnel, limit::Admitted, rejected::Rejected, stack::Outcome};
use crate::{
    body::{Body, ReplayBody},
    guard::prepare_for_daprd,
    headers,
    metrics::Side,
    response::{self, Rejection},
    upstream::{SendError, Upstream},
};

pub(super) async fn dispatch_key(hosted: Arc<Hosted>, admitted: Admitted) -> Outcome {
    let Admitted { request, permit } = admitted;
    match request.call {
        Call::Tunnel => hosted.connect(request.http, Some(permit)),
        _ => hosted.forward(&request.key.upstream, request.http).await,
    }
}

pub(super) async fn dispatch_port_forward(hosted: Arc<Hosted>, request: Request<Body>) -> Outcome {
    if is_tunnel(&request) {
        return hosted.connect(request, None);
    }
    if route::api_call(request.method().as_str(), request.uri().path()) == ApiCall::Shutdown {
        hosted.metrics.rejected(Side::Api, "shutdown");
        return Ok(response::done(headers::is_grpc_call(&request)));
    }
    hosted.forward(&hosted.upstream, request).await
}

impl Hosted {
    async fn forward(&self, upstream: &Upstream, request: Request<Body>) -> Outcome {
        let to = if headers::is_grpc_call(&request) {
            self.settings.daprd_grpc
        } else {
            self.settings.daprd_http
        };
        let (mut parts, body) = request.into_parts();
        // Without a token of its own, daprd would pass the client's on to the apps that it calls.
        parts.headers.remove(route::TOKEN);
        prepare_for_daprd(&mut parts, &self.settings.daprd_token);
        match upstream.send(to, &parts, ReplayBody::new(body)).await {
            Ok(response) => Ok(response.map(Body::new)),
            Err(error) if error.is_caused_by::<LengthLimitError>() => {
                Err(Rejected::too_large(self.settings.max_body))
            }
            Err(SendError::NotSent) => Err(Rejected::new(
                Rejection::Unavailable,
                "failed to connect to daprd",
            )),
            Err(SendError::Broken(_)) => Err(Rejected::new(
                Rejection::Broken,
                "the connection to daprd was lost",
            )),
        }
    }
}
