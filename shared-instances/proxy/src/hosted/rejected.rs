//! The errors that the proxy returns to clients outside the app's pods.

use http::Response;
use trilby_proxy_core::{access::Denied, api, budget::OverLimit};
use trilby_tunnel::Refusal;

use crate::{body::Body, response::Rejection};

/// The error message for a request or stream whose key is no longer valid.
pub(super) const REVOKED: &str = "the API key was deleted, has expired, or has lost a permission";

/// An error that the proxy returns to a client.
#[derive(Debug)]
pub(super) struct Rejected {
    pub(super) rejection: Rejection,
    /// The explanation, in plain ASCII.
    pub(super) message: String,
    /// A more specific explanation for the log, which the client must not see.
    cause: Option<&'static str>,
}

impl Rejected {
    pub(super) fn new(rejection: Rejection, message: impl std::fmt::Display) -> Self {
        let message = message.to_string();
        Self {
            rejection,
            message,
            cause: None,
        }
    }

    /// Returns the error for a token that belongs to no key.
    pub(super) fn unknown_key(token: Option<&[u8]>) -> Self {
        let cause = match token {
            None => "the request has no dapr-api-token header",
            Some(_) => "no issued ApiKey of this app has the request's token",
        };
        let message =
            "the API key in the dapr-api-token header is missing or invalid, or was revoked";
        Self {
            cause: Some(cause),
            ..Self::new(Rejection::Unauthenticated, message)
        }
    }

    pub(super) fn revoked() -> Self {
        Self::new(Rejection::Unauthenticated, REVOKED)
    }

    pub(super) fn too_large(max: usize) -> Self {
        let message = format!("the request is larger than {max} bytes (dapr.io/max-body-size)");
        Self::new(Rejection::TooLarge, message)
    }

    pub(super) fn log(&self) {
        self.rejection.log(self.cause.unwrap_or(&self.message));
    }

    pub(super) fn response(&self, grpc: bool) -> Response<Body> {
        let mut response = self.rejection.response(grpc, &self.message);
        if let Ok(message) = self.message.parse() {
            response.headers_mut().insert(Refusal::HEADER, message);
        }
        response
    }
}

impl From<OverLimit> for Rejected {
    fn from(limit: OverLimit) -> Self {
        match limit {
            // Python's SDK takes `RESOURCE_EXHAUSTED` for a result that is too large, and fails the work.
            OverLimit::Results => Self::new(Rejection::Unavailable, limit),
            _ => Self::new(Rejection::Exhausted, limit),
        }
    }
}

impl From<Denied> for Rejected {
    fn from(denied: Denied) -> Self {
        Self::new(Rejection::Denied, denied)
    }
}

impl From<api::Refusal> for Rejected {
    fn from(refusal: api::Refusal) -> Self {
        Denied::from(refusal).into()
    }
}
