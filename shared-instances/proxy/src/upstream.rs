//! Pooled connections to endpoints and daprd.

use std::{net::SocketAddr, time::Duration};

use http::{
    HeaderValue, Request, Response, Uri, Version,
    header::TRANSFER_ENCODING,
    request::Parts,
    uri::{Authority, PathAndQuery, Scheme},
};
use hyper::body::{Body as _, Incoming};
use hyper_util::{
    client::legacy::{Client, Error, connect::HttpConnector},
    rt::{TokioExecutor, TokioTimer},
};

use crate::{body::ReplayBody, headers};

/// Timeout for idle connections. It is below 2 s, the shortest keep-alive timeout among common
/// servers. The proxy therefore closes an idle connection first, and never sends a call just as the
/// server closes the connection.
const IDLE_TIMEOUT: Duration = Duration::from_millis(1500);

/// Maximum number of idle connections per address.
const MAX_IDLE_CONNECTIONS: usize = 64;

/// TCP timeout for an unresponsive peer. HTTP/2 pings are not used, because gRPC servers close
/// connections that ping frequently.
const TCP_TIMEOUT: Duration = Duration::from_secs(30);

/// Clients for HTTP/1.1 and HTTP/2. Clones share their connections.
#[derive(Clone, Debug)]
pub(crate) struct Upstream {
    connector: HttpConnector,
    http1: Client<HttpConnector, ReplayBody>,
    http2: Client<HttpConnector, ReplayBody>,
}

// === impl Upstream ===

impl Upstream {
    /// Creates the clients, with `connect_timeout` for new connections.
    pub(crate) fn new(connect_timeout: Duration) -> Self {
        let mut connector = HttpConnector::new();
        connector.set_nodelay(true);
        connector.set_connect_timeout(Some(connect_timeout));
        connector.set_keepalive(Some(TCP_TIMEOUT / 2));
        connector.set_tcp_user_timeout(Some(TCP_TIMEOUT));
        Self {
            http1: client(connector.clone(), false),
            http2: client(connector.clone(), true),
            connector,
        }
    }

    /// Returns a clone that has its own HTTP/2 connections. A slow reader on these connections
    /// cannot block the streams of other clients.
    pub(crate) fn with_own_http2(&self) -> Self {
        Self {
            http2: client(self.connector.clone(), true),
            ..self.clone()
        }
    }

    /// Sends a request, using the same HTTP version as when the proxy received the request.
    ///
    /// # Errors
    /// Fails if no response was received. If the error's `is_connect` is true, the request was not
    /// sent.
    pub(crate) async fn send(
        &self,
        to: SocketAddr,
        parts: &Parts,
        body: ReplayBody,
    ) -> Result<Response<Incoming>, Error> {
        let http2 = parts.version == Version::HTTP_2;
        let request = request(to, parts, body, http2);
        let client = if http2 { &self.http2 } else { &self.http1 };
        let mut response = client.request(request).await?;
        headers::strip(response.headers_mut());
        Ok(response)
    }
}

fn client(connector: HttpConnector, http2: bool) -> Client<HttpConnector, ReplayBody> {
    Client::builder(TokioExecutor::new())
        .timer(TokioTimer::new())
        .pool_timer(TokioTimer::new())
        .pool_idle_timeout(IDLE_TIMEOUT)
        .pool_max_idle_per_host(MAX_IDLE_CONNECTIONS)
        .http2_only(http2)
        .build(connector)
}

fn request(to: SocketAddr, parts: &Parts, body: ReplayBody, http2: bool) -> Request<ReplayBody> {
    let mut request = Request::new(body);
    *request.method_mut() = parts.method.clone();
    *request.uri_mut() = uri(to, &parts.uri);
    *request.version_mut() = if http2 {
        Version::HTTP_2
    } else {
        Version::HTTP_11
    };
    *request.headers_mut() = parts.headers.clone();
    if !http2 && request.body().size_hint().exact().is_none() {
        // Without this header, hyper drops the body of a GET request, and sends a `content-length`
        // that contradicts the chunks.
        let chunked = HeaderValue::from_static("chunked");
        request.headers_mut().append(TRANSFER_ENCODING, chunked);
    }
    request
}

fn uri(to: SocketAddr, original: &Uri) -> Uri {
    let mut parts = http::uri::Parts::default();
    parts.scheme = Some(Scheme::HTTP);
    // A socket address is always a valid URI authority.
    parts.authority = Authority::from_maybe_shared(to.to_string()).ok();
    let path = original.path_and_query().cloned();
    parts.path_and_query = path.or(Some(PathAndQuery::from_static("/")));
    Uri::from_parts(parts).unwrap_or_default()
}
