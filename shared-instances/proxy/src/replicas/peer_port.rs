//! The listener for the other replicas of the instance. The TLS handshake authenticates them.

use std::{net::IpAddr, str::FromStr, sync::Arc};

use http::{Request, Response, StatusCode, request::Parts};
use hyper::body::Incoming;
use tokio_rustls::TlsAcceptor;
use trilby_net::Listener;
use trilby_proxy_core::streams::MAX_STREAMS;

use super::{
    Replicas,
    peer_client::{ACTOR, REPLICA, SUBSCRIBER, SUBSCRIPTION, status_of},
};
use crate::{
    body::{Body, ReplayBody},
    daprd,
    request_protocol::RequestProtocol,
    response,
    server::{ConnectionLifetime, FIRST_CALL_TIMEOUT, Handler, Server},
    upstream,
};

impl Replicas {
    /// Serves the other replicas on `listener` until shutdown.
    pub async fn serve(self: Arc<Self>, listener: Listener, lifetime: ConnectionLifetime) {
        let server = Server {
            handler: self,
            windows: upstream::windows(MAX_STREAMS),
            first_call: FIRST_CALL_TIMEOUT,
            lifetime,
        };
        server.run(listener).await;
    }
}

impl Handler for Arc<Replicas> {
    type Connection = ();

    fn tls(&self) -> Option<TlsAcceptor> {
        Some(self.acceptor.clone())
    }

    fn accept(&self, _client: IpAddr) -> Option<()> {
        Some(())
    }

    async fn call(&self, _connection: Arc<()>, request: Request<Incoming>) -> Response<Body> {
        let grpc = RequestProtocol::of(&request).expects_grpc_status();
        let (parts, body) = request.into_parts();
        if let Some(actor) = header(&parts, ACTOR) {
            return response::empty(status_of(self.forwarder.presence(actor)));
        }
        if let Some(ip) = header::<IpAddr>(&parts, REPLICA) {
            let is_known = self.peers().iter().any(|peer| peer.address.ip() == ip);
            return response::empty(if is_known {
                StatusCode::OK
            } else {
                StatusCode::NOT_FOUND
            });
        }
        let sent = match header(&parts, SUBSCRIBER) {
            Some(subscriber) => {
                let id = header(&parts, SUBSCRIPTION);
                let result = self.subscribe(parts, subscriber, id).await;
                result.map(|(response, _)| response)
            }
            None => self.handle_locally(parts, ReplayBody::new(body)).await,
        };
        sent.unwrap_or_else(|error| {
            let (rejection, message) = daprd::rejection(&error);
            rejection.response(grpc, message)
        })
    }
}

fn header<T: FromStr>(parts: &Parts, name: &str) -> Option<T> {
    parts.headers.get(name)?.to_str().ok()?.parse().ok()
}
