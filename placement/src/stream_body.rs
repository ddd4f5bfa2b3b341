//! The HTTP response body of a stream. It yields placement orders (LOCK, UPDATE, UNLOCK) and then a
//! final status.
//!
//! The server that tonic generates would copy every table into a separate buffer for each stream.
//! With this body, all streams of a namespace share the same bytes.

use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use bytes::Bytes;
use futures::future::BoxFuture;
use http::{HeaderMap, HeaderValue, Response, header::CONTENT_TYPE};
use hyper::body::{Body as HttpBody, Frame};
use tonic::{Status, body::Body};

use crate::{leader_lease::LeaderLease, namespaces::lost_leadership, send_queue::SendQueue};

/// The response body of one stream. Polling it also reads the client's messages.
pub(crate) struct StreamBody {
    session: BoxFuture<'static, Status>,
    queue: Arc<SendQueue>,
    lease: LeaderLease,
    progress: Progress,
}

enum Progress {
    /// The stream is open, and the next item comes from the queue.
    Open,
    /// The first placement order, to be sent after the headers.
    First(Bytes),
    Ended,
}

enum Item {
    Order(Bytes),
    End(Status),
}

// === impl StreamBody ===

impl StreamBody {
    /// Creates a body that drives `session` and yields the placement orders in `queue`. The body
    /// yields them only while `lease` is valid.
    pub(crate) fn new(
        session: BoxFuture<'static, Status>,
        queue: Arc<SendQueue>,
        lease: LeaderLease,
    ) -> Self {
        Self {
            session,
            queue,
            lease,
            progress: Progress::Open,
        }
    }

    /// Returns the HTTP response once the first placement order is ready, or once the stream is
    /// rejected.
    pub(crate) async fn respond(mut self) -> Response<Body> {
        match std::future::poll_fn(|context| self.poll_item(context)).await {
            Item::End(status) => status.into_http(),
            Item::Order(frame) => {
                let gzip = self.queue.accepts_gzip();
                self.progress = Progress::First(frame);
                let mut response = Response::new(Body::new(self));
                let kind = HeaderValue::from_static("application/grpc");
                response.headers_mut().insert(CONTENT_TYPE, kind);
                if gzip {
                    // Each message has a flag that indicates whether it is compressed.
                    let encoding = HeaderValue::from_static("gzip");
                    response.headers_mut().insert("grpc-encoding", encoding);
                }
                response
            }
        }
    }

    fn poll_item(&mut self, context: &mut Context<'_>) -> Poll<Item> {
        if let Poll::Ready(status) = self.session.as_mut().poll(context) {
            self.progress = Progress::Ended;
            return Poll::Ready(Item::End(status));
        }
        let frame = std::task::ready!(self.queue.poll_frame(context));
        if self.lease.is_valid() {
            return Poll::Ready(Item::Order(frame));
        }
        self.progress = Progress::Ended;
        Poll::Ready(Item::End(lost_leadership()))
    }
}

impl HttpBody for StreamBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        match std::mem::replace(&mut self.progress, Progress::Open) {
            Progress::First(frame) => return Poll::Ready(Some(Ok(Frame::data(frame)))),
            Progress::Ended => {
                self.progress = Progress::Ended;
                return Poll::Ready(None);
            }
            Progress::Open => {}
        }
        self.poll_item(context).map(|item| {
            Some(match item {
                Item::Order(frame) => Ok(Frame::data(frame)),
                Item::End(status) => trailers(&status).map(Frame::trailers),
            })
        })
    }
}

fn trailers(status: &Status) -> Result<HeaderMap, Status> {
    let mut trailers = HeaderMap::new();
    status.add_header(&mut trailers)?;
    Ok(trailers)
}
