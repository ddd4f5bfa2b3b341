//! The protocol of a received request. Each listener determines it once for each request.

use http::{Request, Version};

use crate::headers;

/// The protocol of a request, as its HTTP version and content type show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestProtocol {
    Http1,
    Http2,
    Grpc,
    /// HTTP/1 with a content type of gRPC, such as gRPC-Web. It is not for daprd's gRPC API.
    GrpcOverHttp1,
}

impl RequestProtocol {
    pub(crate) fn of<B>(request: &Request<B>) -> Self {
        match (request.version(), headers::is_grpc(request.headers())) {
            (Version::HTTP_2, true) => Self::Grpc,
            (Version::HTTP_2, false) => Self::Http2,
            (_, true) => Self::GrpcOverHttp1,
            (_, false) => Self::Http1,
        }
    }

    /// Returns true if the client reads errors from `grpc-status`, and not from the HTTP status.
    pub(crate) fn expects_grpc_status(self) -> bool {
        matches!(self, Self::Grpc | Self::GrpcOverHttp1)
    }

    /// Returns the value of the `protocol` metric label.
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Http1 | Self::GrpcOverHttp1 => "http1",
            Self::Http2 => "http2",
            Self::Grpc => "grpc",
        }
    }
}
