//! The steps that all listeners take when they forward a request to daprd.

use http::{HeaderValue, request::Parts};
use trilby_proxy_core::route::{self, TOKEN};

use crate::{headers, response::Rejection, server::Worker, upstream::SendError};

/// The API token that daprd requires, if any.
#[derive(Clone, Debug, Default)]
pub struct DaprdToken(Option<HeaderValue>);

impl DaprdToken {
    /// Wraps a token. No token is sent if `token` is empty or is not a valid header value.
    pub fn new(token: &str) -> Self {
        Self(headers::token(token))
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
    if let Some(worker) = parts.extensions.get::<Worker>() {
        worker.keep_connection();
    }
}

/// Returns the rejection and its message for a request to which daprd did not respond.
pub(crate) fn rejection(error: &SendError) -> (Rejection, &'static str) {
    match error {
        SendError::NotSent => (Rejection::Unavailable, "failed to connect to daprd"),
        SendError::Broken(_) => (Rejection::Broken, "the connection to daprd was lost"),
    }
}
