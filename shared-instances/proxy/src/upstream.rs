//! The clients with which the proxy and the relay send requests.
//!
//! A [`Pool`] has the connections to one kind of server. An [`Upstream`] reaches any [`Destination`]:
//! directly, through a relay, or through a tunnel.

mod connector;
mod losses;
mod pool;
mod relays;

use std::{collections::HashMap, error::Error, sync::Arc, time::Duration};

use h2::Reason;
use http::{
    HeaderValue, Method, Request, Response, Version,
    header::{ACCEPT_ENCODING, HOST},
    request::Parts,
    uri::{Authority, Scheme},
};
use hyper::{body::Incoming, client::conn::http2::SendRequest};
use parking_lot::Mutex;
use trilby_net::http2::Windows;
use trilby_proxy_core::{
    endpoint::{Destination, TunnelId},
    route::{CONFIG, TOKEN},
};
use trilby_runtime::BoxError;

use crate::{body::ReplayBody, tls::RelayKeys};
use relays::Relays;

pub(crate) use connector::Security;
pub(crate) use losses::Losses;
pub(crate) use pool::{Pool, Timeouts};

/// Maximum data that an HTTP/2 stream holds for a reader that has stalled, in bytes.
pub(crate) const SEND_BUFFER_BYTES: usize = 32 << 10;

/// The flow control window of an HTTP/2 stream, in bytes. With the send buffer, it bounds the memory of
/// a stalled call. All calls of a pod must fit into the memory limit of its relay.
pub(crate) const WINDOW_BYTES: u32 = 96 << 10;

/// Clients for daprd or for the app's endpoints. Clones share their connections.
#[derive(Clone, Debug)]
pub(crate) struct Upstream {
    direct: Pool,
    /// The token that direct requests carry. A relay needs none, and with the app's token, the client
    /// of a tunnel could forge calls to the app's pods.
    token: Option<HeaderValue>,
    relays: Option<Relays>,
    tunnels: Arc<Mutex<HashMap<TunnelId, TunnelSender>>>,
}

/// The HTTP/2 connection inside a tunnel.
pub(crate) type TunnelSender = SendRequest<ReplayBody>;

/// The reason why a request received no response.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SendError {
    /// The server has not received the request, so it can safely be sent again.
    #[error("failed to connect")]
    NotSent,
    /// The request was sent, so the server may have processed it.
    #[error("the connection was lost")]
    Broken(#[source] BoxError),
}

// === impl Upstream ===

impl Upstream {
    /// Creates the clients, with `connect_timeout` for new connections. If `authority` is set, all
    /// direct requests have it.
    pub(crate) fn new(connect_timeout: Duration, authority: Option<Authority>) -> Self {
        let direct = Pool::new(Security::Plain, connect_timeout, Timeouts::ANY_SERVER);
        Self::with_pool(direct.with_authority(authority))
    }

    /// Creates the clients for the daprd in this pod.
    pub(crate) fn for_daprd(connect_timeout: Duration) -> Self {
        Self::with_pool(Pool::new(
            Security::Plain,
            connect_timeout,
            Timeouts::OWN_POD,
        ))
    }

    fn with_pool(direct: Pool) -> Self {
        Self {
            direct,
            token: None,
            relays: None,
            tunnels: Arc::default(),
        }
    }

    /// Returns clients that authenticate with `token`.
    pub(crate) fn with_token(self, token: Option<HeaderValue>) -> Self {
        Self { token, ..self }
    }

    /// Returns clients that use TLS for direct requests.
    pub(crate) fn with_app_tls(self) -> Self {
        let direct = self.direct.with_security(Security::App);
        Self { direct, ..self }
    }

    /// Returns clients that can also reach the relays of an app that listens on `app_port`.
    pub(crate) fn with_relays(self, keys: RelayKeys, app_port: u16) -> Self {
        let relays = Some(Relays::new(keys, app_port, self.direct.connect_timeout()));
        Self { relays, ..self }
    }

    /// Adds or removes the connection of a tunnel.
    pub(crate) fn set_tunnel(&self, id: TunnelId, sender: Option<TunnelSender>) {
        let mut tunnels = self.tunnels.lock();
        match sender {
            Some(sender) => tunnels.insert(id, sender),
            None => tunnels.remove(&id),
        };
    }

    /// Returns a clone that has its own HTTP/2 connections. A slow reader on these connections
    /// cannot block the streams of other clients.
    pub(crate) fn with_own_http2(&self) -> Self {
        Self {
            direct: self.direct.with_own_http2(),
            ..self.clone()
        }
    }

    /// Like [`Self::with_own_http2`], for the calls that daprd makes to the app. Unlike the proxy's own
    /// requests, they count toward the limit of a relay.
    pub(crate) fn for_daprds_calls(&self) -> Self {
        Self {
            relays: self.relays.as_ref().map(Relays::for_daprds_calls),
            ..self.with_own_http2()
        }
    }

    /// Returns true if the server at `to` accepts connections.
    pub(crate) async fn listens(&self, to: Destination) -> bool {
        match (to, &self.relays) {
            (Destination::Direct(address), _) => self.direct.listens(address).await,
            (Destination::Relay(address), Some(relays)) => relays.listens(address).await,
            (Destination::Relay(_), None) => false,
            (Destination::Tunnel(id), _) => self.tunnels.lock().contains_key(&id),
        }
    }

    /// Sends a request. The server gets the HTTP version that `parts` names, except in a tunnel.
    ///
    /// # Errors
    /// Fails if no response was received.
    pub(crate) async fn send(
        &self,
        to: Destination,
        mut parts: Parts,
        body: ReplayBody,
    ) -> Result<Response<Incoming>, SendError> {
        match to {
            Destination::Direct(address) => {
                if let Some(token) = &self.token {
                    parts.headers.insert(TOKEN, token.clone());
                }
                self.direct.send(address, parts, body).await
            }
            Destination::Relay(address) => {
                let relays = self.relays.as_ref().ok_or(SendError::NotSent)?;
                relays.send(address, parts, body).await
            }
            Destination::Tunnel(id) => self.send_through_tunnel(id, parts, body).await,
        }
    }

    async fn send_through_tunnel(
        &self,
        to: TunnelId,
        mut parts: Parts,
        body: ReplayBody,
    ) -> Result<Response<Incoming>, SendError> {
        let sender = self.tunnels.lock().get(&to).cloned();
        parts.version = Version::HTTP_2;
        parts.headers.remove(HOST);
        parts.headers.remove(TOKEN);
        if parts.uri.path() == CONFIG {
            // The proxy must be able to read the actor types in the response.
            parts.headers.remove(ACCEPT_ENCODING);
        }
        let authority = Authority::from_static("localhost");
        let request = pool::request(Scheme::HTTP, authority, parts, body)?;
        let sent = sender.ok_or(SendError::NotSent)?.try_send_request(request);
        sent.await.map_err(|error| match error.message() {
            Some(_) => SendError::NotSent,
            None => SendError::Broken(error.into_error().into()),
        })
    }
}

// === impl SendError ===

impl SendError {
    /// Returns the error for a request that cannot be built. Another attempt would fail too.
    fn invalid(error: impl Into<BoxError>) -> Self {
        Self::Broken(error.into())
    }

    /// Returns true if the server is closing an HTTP/2 connection, and has declined the request (RFC 9113,
    /// section 8.7), or if the request has not left the client.
    fn is_declined(&self) -> bool {
        self.causes().any(|cause| {
            if let Some(error) = cause.downcast_ref::<hyper::Error>() {
                return error.is_canceled() || error.is_closed();
            }
            cause.downcast_ref::<h2::Error>().is_some_and(|error| {
                let is_graceful = error.is_go_away() && error.reason() == Some(Reason::NO_ERROR);
                error.is_remote() && (is_graceful || error.reason() == Some(Reason::REFUSED_STREAM))
            })
        })
    }

    fn causes(&self) -> impl Iterator<Item = &(dyn Error + 'static)> {
        std::iter::successors(self.source(), |cause| (*cause).source())
    }

    /// Returns true if an error of type `E` is among the causes.
    pub(crate) fn is_caused_by<E: Error + 'static>(&self) -> bool {
        self.causes().any(<dyn Error>::is::<E>)
    }
}

/// Returns the windows of a connection to or from daprd or a pod. With this stream window, 200 streams
/// can pause at once while their senders fill them with empty messages.
pub(crate) const fn windows(streams: u32) -> Windows {
    Windows::streaming(WINDOW_BYTES, streams)
}

/// Returns the head of a request that the proxy itself makes. An invalid `path` becomes `/`.
pub(crate) fn own_request(method: Method, path: &str) -> Parts {
    let (mut request, ()) = Request::new(()).into_parts();
    request.method = method;
    request.uri = path.parse().unwrap_or_default();
    request
}
