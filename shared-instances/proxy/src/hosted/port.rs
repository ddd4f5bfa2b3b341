//! Accepts the connections of a listener, and passes their requests to its stack.

use std::{net::IpAddr, sync::Arc};

use http::{Request, Response};
use hyper::body::Incoming;
use tokio::io::AsyncReadExt;
use tokio_rustls::TlsAcceptor;
use tower::ServiceExt;
use trilby_model::shared::{key::TokenDigest, preface};
use trilby_net::{Listener, Share, Socket, http2::Windows};

use super::{
    service::{ClientRequest, Stack},
    settings::Authorization,
    stack,
    state::{Hosted, MAX_STREAMS},
};
use crate::{
    body::Body,
    metrics::{GaugeGuard, Side},
    request_protocol::RequestProtocol,
    server::{ConnectionLifetime, FIRST_CALL_TIMEOUT, Handler, Server},
};

/// The window of a stream is small, because it bounds the memory that an untrusted client can occupy.
const WINDOWS: Windows = Windows::streaming(64 << 10, MAX_STREAMS);

#[derive(Clone)]
struct HostedPort {
    tls: Option<TlsAcceptor>,
    hosted: Arc<Hosted>,
    authorization: Authorization,
    stack: Stack<ClientRequest>,
}

/// A client's connection. It counts toward the limit of the client's address until it is dropped.
#[derive(Debug)]
struct Connection {
    /// The token that the connection's preface named.
    token: Option<TokenDigest>,
    _share: Share<IpAddr>,
    _open: GaugeGuard,
}

// === impl Hosted ===

impl Hosted {
    /// Serves clients on `listener` until shutdown.
    pub async fn serve(
        self: Arc<Self>,
        listener: Listener,
        authorization: Authorization,
        tls: Option<TlsAcceptor>,
        lifetime: ConnectionLifetime,
    ) {
        let server = Server {
            handler: HostedPort {
                stack: stack::build(&self, authorization),
                hosted: self,
                authorization,
                tls,
            },
            windows: WINDOWS,
            first_call: FIRST_CALL_TIMEOUT,
            lifetime,
        };
        server.run(listener).await;
    }
}

// === impl HostedPort ===

impl Handler for HostedPort {
    type Connection = Connection;

    fn tls(&self) -> Option<TlsAcceptor> {
        self.tls.clone()
    }

    fn accept(&self, ip: IpAddr) -> Option<Connection> {
        let hosted = &self.hosted;
        let Some(share) = hosted.connections.try_take_many(ip, 1) else {
            tracing::debug!(client = %ip, reason = "too many concurrent connections from this client", "refused a connection");
            hosted.metrics.rejected(Side::Api, "connections");
            return None;
        };
        Some(Connection {
            token: None,
            _share: share,
            _open: GaugeGuard::new(hosted.metrics.connections(Side::Api)),
        })
    }

    async fn read_preface(&self, connection: &mut Connection, socket: &mut Socket) -> bool {
        if self.authorization == Authorization::Key {
            return true;
        }
        let mut bytes = [0; preface::LEN];
        match socket.read_exact(&mut bytes).await {
            Ok(_) => connection.token = preface::parse(&bytes),
            Err(error) => tracing::debug!(%error, "failed to read the preface"),
        }
        connection.token.is_some()
    }

    async fn call(
        &self,
        connection: Arc<Connection>,
        request: Request<Incoming>,
    ) -> Response<Body> {
        let protocol = RequestProtocol::of(&request);
        let request = ClientRequest {
            http: request,
            protocol,
            preface_token: connection.token,
        };
        let outcome = self.stack.clone().oneshot(request).await;
        let grpc = protocol.expects_grpc_status();
        let response = outcome.unwrap_or_else(|rejected| rejected.response(grpc));
        self.hosted
            .metrics
            .responded(Side::Api, protocol, response.status());
        response
    }
}
