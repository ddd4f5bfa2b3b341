//! Keeps the response of a gRPC call in the call's span, and logs its status if the call fails.

use std::{
    pin::Pin,
    task::{Context, Poll, ready},
};

use axum::{
    body::{Bytes, HttpBody},
    http::{HeaderMap, Response},
};
use hyper::body::Frame;
use tonic::{Code, Status, body::Body};
use tracing::{Level, Span};

/// A body that is polled in the span of its call. A streaming call does most of its work in its body.
pub(crate) struct LoggedBody {
    body: Body,
    span: Span,
}

impl HttpBody for LoggedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Self { body, span } = self.get_mut();
        let _entered = span.enter();
        let frame = ready!(Pin::new(body).poll_frame(context));
        match &frame {
            Some(Ok(frame)) => frame.trailers_ref().into_iter().for_each(log_headers),
            Some(Err(status)) => log_status(status),
            None => {}
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
}

/// Logs the status of `response` in the current span, unless the status is `OK`. The status is in
/// the headers if the call fails before its first message, and otherwise in the trailers.
pub(crate) fn logged(response: Response<Body>) -> Response<LoggedBody> {
    log_headers(response.headers());
    let span = Span::current();
    response.map(|body| LoggedBody { body, span })
}

fn log_headers(headers: &HeaderMap) {
    if tracing::enabled!(Level::DEBUG)
        && let Some(status) = Status::from_header_map(headers)
    {
        log_status(&status);
    }
}

fn log_status(status: &Status) {
    if status.code() != Code::Ok {
        tracing::debug!(code = ?status.code(), reason = status.message(), "call failed");
    }
}
