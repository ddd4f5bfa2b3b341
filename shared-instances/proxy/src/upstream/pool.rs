//! Pooled connections to one kind of server.

use std::{collections::HashMap, net::SocketAddr, sync::Arc, time::Duration};

use http::{
    Extensions, HeaderValue, Request, Response, Uri, Version,
    header::{HOST, TRANSFER_ENCODING},
    request::Parts,
    uri::{Authority, PathAndQuery, Scheme},
};
use hyper::body::{Body as _, Incoming};
use hyper_util::client::legacy::{Client, ResponseFuture};
use parking_lot::Mutex;
use tokio::time::sleep;
use trilby_proxy_core::{
    envelope::{HEADER, NOT_DELIVERED},
    streams::MAX_STREAMS,
};
use trilby_runtime::chain;

use super::{
    SEND_BUFFER_BYTES, SendError,
    connector::{Connector, Security},
    losses::Losses,
    windows,
};
use crate::{
    body::{Recording, ReplayBody},
    header_limits, headers,
};

/// Maximum number of idle connections per address. It covers a client's limit on concurrent calls.
const MAX_IDLE_CONNECTIONS: usize = 1_024;

/// Maximum number of clients for each HTTP version. The addresses of a host can change indefinitely.
const MAX_CLIENTS: usize = 256;

/// Maximum number of connections on which a request is tried.
const MAX_ATTEMPTS: u64 = 10;

/// When the connections to one kind of server are given up.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timeouts {
    /// Timeout for idle connections.
    idle: Duration,
    /// TCP timeout for an unresponsive peer. HTTP/2 pings are not used, because gRPC servers close
    /// connections that ping frequently.
    tcp: Option<Duration>,
}

/// Clients for HTTP/1.1 and HTTP/2. Clones share their connections.
#[derive(Clone, Debug)]
pub(crate) struct Pool {
    security: Security,
    connect_timeout: Duration,
    timeouts: Timeouts,
    /// The authority of all requests. `None` uses the destination's address, and keeps the `Host`
    /// header.
    authority: Option<Authority>,
    /// True if an HTTP/2 connection is used until the server closes it.
    keeps_http2: bool,
    /// If set, it replaces the TCP timeout for the data that is sent over HTTP/1.1.
    losses: Option<Losses>,
    http1: Clients,
    http2: Clients,
}

/// The clients for one HTTP version.
///
/// A client pools its connections by the request's authority. If all requests have the same
/// authority, each destination needs its own client, which is keyed by the destination's address.
/// Otherwise, the only client has the key `None`.
type Clients = Arc<Mutex<HashMap<Option<SocketAddr>, Client<Connector, ReplayBody>>>>;

impl Timeouts {
    /// For any server. Common servers close an idle connection after 2 s at the earliest. The pool
    /// closes it first, and so never sends a call just as the server closes the connection.
    pub(crate) const ANY_SERVER: Self = Self {
        idle: Duration::from_millis(1500),
        tcp: Some(Duration::from_secs(30)),
    };

    /// For a server in the same pod, which cannot become unreachable.
    pub(crate) const OWN_POD: Self = Self {
        tcp: None,
        ..Self::ANY_SERVER
    };

    /// For a relay or a replica, which keeps idle connections open. An idle connection is given up
    /// before a replica that has begun to terminate stops its daprd.
    ///
    /// If the server's node fails, the calls on a connection are stuck for the TCP timeout. A shorter
    /// one would fail them during a brief outage of the network.
    pub(crate) const TRILBY: Self = Self {
        idle: Duration::from_secs(20),
        tcp: Some(Duration::from_secs(10)),
    };
}

impl Pool {
    pub(crate) fn new(security: Security, connect_timeout: Duration, timeouts: Timeouts) -> Self {
        Self {
            security,
            connect_timeout,
            timeouts,
            authority: None,
            keeps_http2: false,
            losses: None,
            http1: Clients::default(),
            http2: Clients::default(),
        }
    }

    /// Returns a pool whose requests all have this authority, by which an ingress routes them.
    pub(super) fn with_authority(self, authority: Option<Authority>) -> Self {
        Self { authority, ..self }
    }

    /// Returns a pool whose HTTP/1.1 uploads wait for a server that does not read, until `losses` reports
    /// that server.
    pub(crate) fn with_losses(self, losses: Losses) -> Self {
        let losses = Some(losses);
        Self { losses, ..self }
    }

    pub(super) fn with_security(self, security: Security) -> Self {
        Self { security, ..self }
    }

    /// Returns a clone that has its own HTTP/2 connections. A slow reader on these connections
    /// cannot block the streams of other clients.
    pub(crate) fn with_own_http2(&self) -> Self {
        Self {
            http2: Clients::default(),
            ..self.clone()
        }
    }

    /// Like [`Self::with_own_http2`], but keeps using a connection until the server closes it. The pool
    /// counts a connection as idle even while it has an open stream.
    pub(crate) fn with_lasting_http2(&self) -> Self {
        Self {
            keeps_http2: true,
            ..self.with_own_http2()
        }
    }

    pub(super) const fn connect_timeout(&self) -> Duration {
        self.connect_timeout
    }

    /// Returns true if the server at `to` accepts connections. With TLS, the check completes a
    /// handshake, because servers log an incomplete one.
    pub(crate) async fn listens(&self, to: SocketAddr) -> bool {
        let mut connector = self.connector(None, false);
        connector.tcp_timeout = None;
        connector.losses = None;
        connector.connect(to).await.is_ok()
    }

    /// Sends a request over the HTTP version that `parts` names.
    ///
    /// # Errors
    /// Fails if no response was received.
    pub(crate) async fn send(
        &self,
        to: SocketAddr,
        mut parts: Parts,
        body: ReplayBody,
    ) -> Result<Response<Incoming>, SendError> {
        if parts.version != Version::HTTP_2 {
            return self.attempt(to, parts, body).await;
        }
        // Each attempt would copy them, and none sends them.
        parts.extensions = Extensions::new();
        Ok(self.send_recorded(to, &parts, &body).await?.0)
    }

    /// Sends a request to a relay or a replica. If that server returns the call, because its app or its
    /// daprd does not listen, the call counts as not sent, and `body` is whole again.
    ///
    /// # Errors
    /// Fails if no response was received.
    pub(crate) async fn send_returnable(
        &self,
        to: SocketAddr,
        parts: &Parts,
        body: &ReplayBody,
    ) -> Result<Response<Incoming>, SendError> {
        let (mut response, recording) = self.send_recorded(to, parts, body).await?;
        let verdict = response.headers_mut().remove(HEADER);
        if verdict.is_some_and(|verdict| verdict == NOT_DELIVERED) && recording.rewind() {
            tracing::debug!(endpoint = %to, "a call was returned undelivered");
            return Err(SendError::NotSent);
        }
        Ok(response)
    }

    /// Sends a request. Like a gRPC client, it moves a request that the server has declined to a new
    /// connection. The recording lets the caller take the body back once more.
    async fn send_recorded(
        &self,
        to: SocketAddr,
        parts: &Parts,
        body: &ReplayBody,
    ) -> Result<(Response<Incoming>, Recording), SendError> {
        for number in 0..MAX_ATTEMPTS {
            let (attempt, recording) = body.clone().recorded();
            match self.attempt(to, parts.clone(), attempt).await {
                Ok(response) => return Ok((response, recording)),
                Err(error) => {
                    let is_unsent = matches!(error, SendError::NotSent);
                    if is_unsent || !error.is_declined() || !recording.rewind() {
                        return Err(error);
                    }
                }
            }
            // The pool needs a moment to notice that the connection is closing.
            sleep(Duration::from_millis(number)).await;
        }
        Err(SendError::NotSent)
    }

    async fn attempt(
        &self,
        to: SocketAddr,
        mut parts: Parts,
        body: ReplayBody,
    ) -> Result<Response<Incoming>, SendError> {
        if self.authority.is_some() {
            // The client derives the header from the authority.
            parts.headers.remove(HOST);
        }
        let authority = match &self.authority {
            Some(authority) => authority.clone(),
            None => Authority::try_from(to.to_string()).map_err(SendError::invalid)?,
        };
        let scheme = match self.security {
            Security::Plain => Scheme::HTTP,
            _ => Scheme::HTTPS,
        };
        let request = request(scheme, authority, parts, body)?;
        let mut response = self.start(to, request).await.map_err(|error| {
            if !error.is_connect() {
                return SendError::Broken(error.into());
            }
            tracing::debug!(endpoint = %to, error = chain(&error), "failed to connect");
            SendError::NotSent
        })?;
        headers::strip(response.headers_mut());
        Ok(response)
    }

    fn start(&self, to: SocketAddr, request: Request<ReplayBody>) -> ResponseFuture {
        let http2 = request.version() == Version::HTTP_2;
        let address = self.authority.is_some().then_some(to);
        let mut clients = if http2 { &self.http2 } else { &self.http1 }.lock();
        if clients.len() >= MAX_CLIENTS && !clients.contains_key(&address) {
            // Requests in flight keep their connections.
            clients.clear();
        }
        let client = clients.entry(address).or_insert_with(|| {
            let is_lasting = http2 && self.keeps_http2;
            let mut builder = windows(MAX_STREAMS).client();
            header_limits::apply_to_client(&mut builder);
            builder
                .pool_idle_timeout((!is_lasting).then_some(self.timeouts.idle))
                .pool_max_idle_per_host(MAX_IDLE_CONNECTIONS)
                // daprd writes names in this form, and some apps read them only in this form.
                .http1_title_case_headers(true)
                // daprd accepts these too. An error would repeat an event that the app has handled.
                .http1_allow_obsolete_multiline_headers_in_responses(true)
                .http1_allow_spaces_after_header_name_in_responses(true)
                .http1_ignore_invalid_headers_in_responses(true)
                .http2_max_send_buf_size(SEND_BUFFER_BYTES)
                .http2_only(http2)
                .build(self.connector(address, http2))
        });
        client.request(request)
    }

    fn connector(&self, address: Option<SocketAddr>, http2: bool) -> Connector {
        Connector {
            address,
            security: self.security.clone(),
            http2,
            connect_timeout: self.connect_timeout,
            tcp_timeout: self.timeouts.tcp,
            losses: self.losses.clone().filter(|_| !http2),
        }
    }
}

/// Builds a request with an absolute URI. Any version but HTTP/2 becomes HTTP/1.1.
pub(super) fn request(
    scheme: Scheme,
    authority: Authority,
    mut parts: Parts,
    body: ReplayBody,
) -> Result<Request<ReplayBody>, SendError> {
    let path = parts.uri.path_and_query().cloned();
    let uri = Uri::builder().scheme(scheme).authority(authority);
    let uri = uri.path_and_query(path.unwrap_or(PathAndQuery::from_static("/")));
    parts.uri = uri.build().map_err(SendError::invalid)?;
    if parts.version != Version::HTTP_2 {
        parts.version = Version::HTTP_11;
        if body.size_hint().exact().is_none() {
            // Without this header, hyper drops the body of a GET request, and sends a
            // `content-length` that contradicts the chunks.
            let chunked = HeaderValue::from_static("chunked");
            parts.headers.append(TRANSFER_ENCODING, chunked);
        }
    }
    // The extensions belong to the connection on which the request has arrived.
    parts.extensions.clear();
    Ok(Request::from_parts(parts, body))
}
