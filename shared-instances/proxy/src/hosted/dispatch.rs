//! Sends an accepted request to daprd, or turns it into a tunnel.

use std::sync::Arc;

use http::Request;
use http_body_util::LengthLimitError;
use trilby_proxy_core::{
    api::Call,
    route::{self, ApiCall},
};

use super::{
    limit::Admitted,
    rejected::Rejected,
    service::{ClientRequest, Outcome},
    state::Hosted,
};
use crate::{
    body::{Body, ReplayBody},
    daprd,
    metrics::Side,
    replicas::Caller,
    request_protocol::RequestProtocol,
    response,
    upstream::Upstream,
};

pub(super) async fn dispatch_key(hosted: Arc<Hosted>, request: Admitted) -> Outcome {
    if request.call == Call::Tunnel {
        return hosted.connect(request.http, Some(request.permit));
    }
    let upstream = &request.permit.key.upstream;
    hosted
        .forward(upstream, request.protocol, request.http)
        .await
}

pub(super) async fn dispatch_port_forward(hosted: Arc<Hosted>, request: ClientRequest) -> Outcome {
    if request.asks_for_tunnel() {
        return hosted.connect(request.http.map(Body::new), None);
    }
    let ClientRequest { http, protocol, .. } = request;
    if route::api_call(http.method().as_str(), http.uri().path()) == ApiCall::Shutdown {
        tracing::debug!("ignored a request to shut down the shared daprd");
        hosted.metrics.rejected(Side::Api, "shutdown");
        return Ok(response::done(protocol == RequestProtocol::Grpc));
    }
    hosted
        .forward(hosted.replicas.upstream(), protocol, http.map(Body::new))
        .await
}

impl Hosted {
    async fn forward(
        &self,
        upstream: &Upstream,
        protocol: RequestProtocol,
        request: Request<Body>,
    ) -> Outcome {
        let settings = self.replicas.settings();
        let daprd = match protocol {
            RequestProtocol::Grpc => settings.daprd_grpc,
            _ => settings.daprd_http,
        };
        let (mut parts, body) = request.into_parts();
        // Without a token of its own, daprd would pass the client's on to the apps that it calls.
        parts.headers.remove(route::TOKEN);
        let caller = Caller {
            ip: None,
            upstream,
            daprd,
        };
        match self
            .replicas
            .send(caller, parts, ReplayBody::new(body))
            .await
        {
            Ok(response) => Ok(response),
            Err(error) if error.is_caused_by::<LengthLimitError>() => {
                Err(Rejected::too_large(self.settings.max_body))
            }
            Err(error) => {
                let (rejection, message) = daprd::rejection(&error);
                Err(Rejected::new(rejection, message))
            }
        }
    }
}
