//! Sends daprd's calls to the relays in the app's pods.

use std::{net::SocketAddr, time::Duration};

use http::{HeaderValue, Method, Response, Version, header::HOST, request::Parts};
use hyper::body::Incoming;
use tokio::time::timeout;
use trilby_proxy_core::envelope::{Action, Envelope, HEADER};

use super::{Pool, Security, SendError, Timeouts, own_request};
use crate::{body::ReplayBody, tls::RelayKeys};

/// Timeout for asking a relay whether its app listens.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// Pooled connections to relays.
#[derive(Clone, Debug)]
pub(super) struct Relays {
    pool: Pool,
    app_port: u16,
    /// True if the requests come from the proxy itself.
    is_own: bool,
}

impl Relays {
    pub(super) fn new(keys: RelayKeys, app_port: u16, connect_timeout: Duration) -> Self {
        let pool = Pool::new(Security::Relay(keys), connect_timeout, Timeouts::TRILBY);
        Self {
            pool,
            app_port,
            is_own: true,
        }
    }

    pub(super) fn for_daprds_calls(&self) -> Self {
        Self {
            pool: self.pool.with_own_http2(),
            app_port: self.app_port,
            is_own: false,
        }
    }

    /// Returns true if the app behind the relay at `to` listens.
    pub(super) async fn listens(&self, to: SocketAddr) -> bool {
        let request = own_request(Method::HEAD, "/");
        let probe = self.exchange(to, Action::Probe, request, ReplayBody::empty());
        matches!(timeout(PROBE_TIMEOUT, probe).await, Ok(Ok(_)))
    }

    /// Sends a call to the app behind the relay at `to`. If the app refuses the connection, the call
    /// counts as not sent, and `body` is whole again.
    pub(super) async fn send(
        &self,
        to: SocketAddr,
        parts: Parts,
        body: ReplayBody,
    ) -> Result<Response<Incoming>, SendError> {
        let action = match parts.version {
            Version::HTTP_2 => Action::Http2,
            _ => Action::Http1,
        };
        self.exchange(to, action, parts, body).await
    }

    async fn exchange(
        &self,
        to: SocketAddr,
        action: Action,
        mut parts: Parts,
        body: ReplayBody,
    ) -> Result<Response<Incoming>, SendError> {
        let envelope = Envelope {
            action,
            port: self.app_port,
            is_own: self.is_own,
        };
        let envelope = HeaderValue::try_from(envelope.to_string()).map_err(SendError::invalid)?;
        parts.headers.insert(HEADER, envelope);
        parts.headers.remove(HOST);
        parts.version = Version::HTTP_2;
        self.pool.send_returnable(to, &parts, &body).await
    }
}
