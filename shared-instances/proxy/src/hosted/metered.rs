//! A body that counts its bytes for an API key, and stops when the key is revoked.

use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use prometheus_client::metrics::counter::Counter;
use tokio_util::sync::WaitForCancellationFutureOwned;
use trilby_runtime::BoxError;

use super::{
    keys::{Key, Revocable},
    rejected::REVOKED,
};
use crate::{body::Body, metrics::Direction, response::Rejection};

pub(super) struct Metered {
    body: Arc<Revocable>,
    bytes: Counter,
    /// `None` after the revocation has been reported to the reader.
    revoked: Option<Pin<Box<WaitForCancellationFutureOwned>>>,
    is_grpc_response: bool,
}

impl Metered {
    /// Wraps `body`. After a revocation, a gRPC response ends with the status `UNAUTHENTICATED`.
    /// Any other body fails, which aborts its stream.
    pub(super) fn new(body: Body, key: &Key, direction: Direction, is_grpc_response: bool) -> Self {
        Self {
            body: key.revocable(body),
            bytes: key.meter.bytes(direction),
            revoked: Some(Box::pin(key.revoked.clone().cancelled_owned())),
            is_grpc_response,
        }
    }
}

impl HttpBody for Metered {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        let this = self.get_mut();
        let Some(revoked) = &mut this.revoked else {
            return Poll::Ready(None);
        };
        let mut body = this.body.lock();
        let (Poll::Pending, Some(body)) = (revoked.as_mut().poll(context), &mut *body) else {
            this.revoked = None;
            let trailers = || Frame::trailers(Rejection::Unauthenticated.grpc_status(REVOKED));
            let last = this.is_grpc_response.then(trailers);
            return Poll::Ready(Some(last.ok_or_else(|| REVOKED.into())));
        };
        let frame = ready!(Pin::new(body).poll_frame(context));
        if let Some(data) = frame.iter().flatten().find_map(Frame::data_ref) {
            this.bytes.inc_by(data.len() as u64);
        }
        Poll::Ready(frame.map(|frame| frame.map_err(Into::into)))
    }

    fn is_end_stream(&self) -> bool {
        self.revoked.is_none() || self.body.lock().as_ref().is_some_and(Body::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        self.body.lock().as_ref().map_or_default(Body::size_hint)
    }
}
