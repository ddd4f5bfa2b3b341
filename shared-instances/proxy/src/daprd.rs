//! The proxy's own requests to daprd, and the steps that all listeners take when they forward one.

use std::{net::SocketAddr, time::Duration};

use http::{HeaderValue, Method, Response, request::Parts};
use tokio::time::timeout;
use trilby_proxy_core::route::{self, TOKEN};
use trilby_runtime::chain;

use crate::{
    body::ReplayBody,
    headers,
    response::{GRPC_STATUS, Rejection},
    upstream::{SendError, Upstream, own_request},
};

/// Timeout for the request that asks daprd to exit.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// The daprd of this replica.
#[derive(Clone, Debug)]
pub struct Daprd {
    /// Address of daprd's HTTP API.
    pub http: SocketAddr,
    /// The token that daprd requires.
    pub token: DaprdToken,
}

/// The API token that daprd requires, if any.
#[derive(Clone, Debug, Default)]
pub struct DaprdToken(Option<HeaderValue>);

// === impl Daprd ===

impl Daprd {
    /// Asks daprd to finish its calls and exit. Returns true if daprd has accepted the request.
    pub(crate) async fn stop(self) -> bool {
        let upstream = Upstream::for_daprd(STOP_TIMEOUT).with_token(self.token.0);
        let request = own_request(Method::POST, "/v1.0/shutdown");
        let sent = upstream.send(self.http.into(), request, ReplayBody::empty());
        let response = timeout(STOP_TIMEOUT, sent).await;
        let is_accepted = matches!(response, Ok(Ok(response)) if response.status().is_success());
        if !is_accepted {
            tracing::warn!("failed to stop daprd");
        }
        is_accepted
    }
}

// === impl DaprdToken ===

impl DaprdToken {
    /// Wraps a token. No token is sent if `token` is empty or is not a valid header value.
    pub fn new(token: &str) -> Self {
        Self(headers::token(token))
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        self.0.as_ref().map_or(&[], HeaderValue::as_bytes)
    }
}

/// Prepares an authenticated request for daprd.
pub(crate) fn prepare(parts: &mut Parts, daprd_token: &DaprdToken) {
    if let Some(token) = &daprd_token.0 {
        parts.headers.insert(TOKEN, token.clone());
    }
    // The forwarder must not mistake an invocation for an event.
    if route::is_invocation(parts.uri.path(), &parts.headers) {
        let mark = HeaderValue::from_static("1");
        parts.headers.insert(route::INVOKED, mark);
    }
}

/// Logs a response in which daprd reports an error. This shows that the proxy has not refused the call.
pub(crate) fn log_error<B>(response: &Response<B>) {
    if !tracing::enabled!(tracing::Level::DEBUG) {
        return;
    }
    let status = response.status().as_u16();
    let grpc_status = response.headers().get(GRPC_STATUS);
    let grpc_status = grpc_status.and_then(|code| code.to_str().ok()?.parse::<u16>().ok());
    if status >= 400 || grpc_status.is_some_and(|code| code != 0) {
        tracing::debug!(status, grpc_status, "daprd returned an error");
    }
}

/// Returns the rejection and its message for a request to which daprd did not respond.
pub(crate) fn rejection(error: &SendError) -> (Rejection, &'static str) {
    match error {
        SendError::NotSent => (Rejection::Unavailable, "failed to connect to daprd"),
        SendError::Broken(error) => {
            tracing::debug!(error = chain(&**error), "failed to read daprd's response");
            match Rejection::after_sending(&**error) {
                Rejection::Expired => (Rejection::Expired, "the deadline of the call has expired"),
                other => (other, "the connection to daprd was lost"),
            }
        }
    }
}
