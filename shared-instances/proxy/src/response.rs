//! HTTP and gRPC responses that the proxy generates itself.

use std::{error::Error, iter::successors};

use http::{
    HeaderMap, HeaderName, HeaderValue, Response, StatusCode,
    header::{CONTENT_TYPE, RETRY_AFTER},
};
use http_body_util::{Full, StreamBody};
use hyper::body::Frame;
use trilby_proxy_core::resume::framing::framed;

use crate::body::Body;

pub(crate) const GRPC_STATUS: HeaderName = HeaderName::from_static("grpc-status");
const GRPC_MESSAGE: HeaderName = HeaderName::from_static("grpc-message");

/// The reason why the proxy responds with an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rejection {
    /// The request cannot be served now, and the client should retry later.
    Unavailable,
    /// The upstream server (the app or daprd) closed the connection.
    Broken,
    /// The upstream server canceled the call, as a gRPC server does when the call's deadline expires.
    Expired,
    /// The API token is missing or invalid.
    Unauthenticated,
    /// The client has reached its request limit.
    Exhausted,
    /// The client's API key lacks a permission.
    Denied,
    /// The request's body is too large.
    TooLarge,
    /// The request for a tunnel cannot succeed, even if the client retries it.
    Invalid,
    /// The client already has a tunnel to this pod.
    Duplicate,
}

// === impl Rejection ===

impl Rejection {
    /// Returns the rejection for a request that was sent, but failed before its response. An expired
    /// call must not look like a lost connection, because the SDKs would repeat it.
    pub(crate) fn after_sending(error: &(dyn Error + 'static)) -> Self {
        let mut causes = successors(Some(error), |&error| error.source());
        let reset = causes.find_map(|cause| cause.downcast_ref::<h2::Error>());
        if reset
            .is_some_and(|reset| reset.is_remote() && reset.reason() == Some(h2::Reason::CANCEL))
        {
            Self::Expired
        } else {
            Self::Broken
        }
    }

    pub(crate) fn http(self) -> StatusCode {
        match self {
            Self::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
            Self::Broken => StatusCode::BAD_GATEWAY,
            Self::Expired => StatusCode::GATEWAY_TIMEOUT,
            Self::Unauthenticated => StatusCode::UNAUTHORIZED,
            Self::Exhausted => StatusCode::TOO_MANY_REQUESTS,
            Self::Denied => StatusCode::FORBIDDEN,
            Self::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            Self::Invalid => StatusCode::BAD_REQUEST,
            Self::Duplicate => StatusCode::CONFLICT,
        }
    }

    /// Returns the value of the `reason` metric label, unless a listener has a more specific one.
    pub(crate) fn reason(self) -> &'static str {
        match self {
            Self::Unauthenticated => "key",
            Self::Denied => "denied",
            Self::Exhausted => "key_limit",
            Self::TooLarge => "too_large",
            Self::Invalid | Self::Duplicate => "tunnel",
            Self::Unavailable => "unreachable",
            Self::Broken | Self::Expired => "broken",
        }
    }

    /// Logs that the proxy refuses a call to the Dapr API. The spans name the client and its key.
    pub(crate) fn log(self, reason: &str) {
        tracing::debug!(status = self.http().as_u16(), reason, "refused a call");
    }

    /// Returns the gRPC status code.
    fn grpc(self) -> u16 {
        match self {
            Self::Unavailable | Self::Broken => 14,
            Self::Expired => 4,
            Self::Unauthenticated => 16,
            Self::Exhausted | Self::TooLarge => 8,
            Self::Denied => 7,
            Self::Invalid => 3,
            Self::Duplicate => 6,
        }
    }

    /// Builds the error response, as gRPC if `grpc` is true. `message` must be plain ASCII.
    pub(crate) fn response(self, grpc: bool, message: &str) -> Response<Body> {
        if grpc {
            self.grpc_response(message)
        } else {
            self.http_response(message)
        }
    }

    fn http_response(self, message: &str) -> Response<Body> {
        let text = Full::from(format!("{message}\n"));
        let mut response = Response::new(Body::new(text));
        *response.status_mut() = self.http();
        let headers = response.headers_mut();
        headers.insert(
            CONTENT_TYPE,
            HeaderValue::from_static("text/plain; charset=utf-8"),
        );
        if matches!(self, Self::Unavailable | Self::Exhausted) {
            headers.insert(RETRY_AFTER, HeaderValue::from_static("1"));
        }
        response
    }

    fn grpc_response(self, message: &str) -> Response<Body> {
        let mut response = grpc(Body::empty());
        response.headers_mut().extend(self.grpc_status(message));
        response
    }

    /// Returns the headers or trailers that report this error to a gRPC client.
    pub(crate) fn grpc_status(self, message: &str) -> HeaderMap {
        let message = HeaderValue::from_str(message).ok();
        let message = message.map(|message| (GRPC_MESSAGE, message));
        [(GRPC_STATUS, self.grpc().into())]
            .into_iter()
            .chain(message)
            .collect()
    }
}

/// Returns a response with this status and no body.
pub(crate) fn empty(status: StatusCode) -> Response<Body> {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = status;
    response
}

/// Returns a successful response: `google.protobuf.Empty` for gRPC, or status 204 for HTTP.
pub(crate) fn done(grpc: bool) -> Response<Body> {
    if !grpc {
        return empty(StatusCode::NO_CONTENT);
    }
    grpc_message(&[])
}

/// Returns the successful response to a unary gRPC call.
pub(crate) fn grpc_message(message: &[u8]) -> Response<Body> {
    let frames = [
        Frame::data(framed(message)),
        Frame::trailers(grpc_success()),
    ];
    let frames = futures::stream::iter(frames.map(Ok::<_, !>));
    grpc(Body::new(StreamBody::new(frames)))
}

/// Returns the trailers of a successful gRPC call.
pub(crate) fn grpc_success() -> HeaderMap {
    HeaderMap::from_iter([(GRPC_STATUS, HeaderValue::from_static("0"))])
}

/// Returns a gRPC response with this body.
pub(crate) fn grpc(body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    response
}

/// Returns the class of a status as the value of a metric label, such as `2xx`.
pub(crate) fn status_class(status: StatusCode) -> &'static str {
    match status.as_u16() {
        ..200 => "1xx",
        200..300 => "2xx",
        300..400 => "3xx",
        400..500 => "4xx",
        500.. => "5xx",
    }
}
