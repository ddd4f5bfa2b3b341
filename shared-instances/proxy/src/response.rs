//! Responses of the proxy itself, over HTTP or gRPC.

use bytes::Bytes;
use http::{
    HeaderMap, HeaderName, HeaderValue, Response, StatusCode,
    header::{CONTENT_TYPE, RETRY_AFTER},
};
use http_body_util::{BodyExt, Empty, Full, StreamBody};
use hyper::body::Frame;

use crate::body::Body;

const GRPC_STATUS: HeaderName = HeaderName::from_static("grpc-status");
const GRPC_MESSAGE: HeaderName = HeaderName::from_static("grpc-message");

/// Why a request is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// Try again later.
    Unavailable,
    /// The upstream closed the connection.
    Broken,
    /// The token is missing or not valid.
    Unauthenticated,
    /// A limit of the client is reached.
    Exhausted,
}

// === impl Refusal ===

impl Refusal {
    fn http(self) -> StatusCode {
        match self {
            Self::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
            Self::Broken => StatusCode::BAD_GATEWAY,
            Self::Unauthenticated => StatusCode::UNAUTHORIZED,
            Self::Exhausted => StatusCode::TOO_MANY_REQUESTS,
        }
    }

    /// The code of the gRPC specification.
    fn grpc(self) -> u16 {
        match self {
            Self::Unavailable | Self::Broken => 14,
            Self::Unauthenticated => 16,
            Self::Exhausted => 8,
        }
    }

    /// The response to a request that was gRPC or not. `message` is plain ASCII.
    pub(crate) fn response(self, grpc: bool, message: &str) -> Response<Body> {
        if grpc {
            self.grpc_response(message)
        } else {
            self.http_response(message)
        }
    }

    fn http_response(self, message: &str) -> Response<Body> {
        let text = Full::from(format!("{message}\n"));
        let mut response = Response::new(text.map_err(|never| match never {}).boxed_unsync());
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
        let mut response = empty(StatusCode::OK);
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
        headers.insert(GRPC_STATUS, self.grpc().into());
        if let Ok(message) = HeaderValue::from_str(message) {
            headers.insert(GRPC_MESSAGE, message);
        }
        response
    }
}

/// A status without a body.
pub(crate) fn empty(status: StatusCode) -> Response<Body> {
    let mut response = Response::new(empty_body());
    *response.status_mut() = status;
    response
}

/// Success, as `google.protobuf.Empty` or an empty HTTP response.
pub(crate) fn done(grpc: bool) -> Response<Body> {
    if !grpc {
        return empty(StatusCode::NO_CONTENT);
    }
    let ok = HeaderMap::from_iter([(GRPC_STATUS, HeaderValue::from_static("0"))]);
    // Not compressed, no bytes long.
    let message = Frame::data(Bytes::from_static(&[0; 5]));
    let frames = futures::stream::iter([Ok(message), Ok(Frame::trailers(ok))]);
    let mut response = Response::new(StreamBody::new(frames).boxed_unsync());
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    response
}

fn empty_body() -> Body {
    Empty::new().map_err(|never| match never {}).boxed_unsync()
}
