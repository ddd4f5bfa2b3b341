//! Reads whole messages from a gRPC body, so that a broken upstream never leaves half of one.

use bytes::Bytes;
use futures::{Stream, StreamExt};
use http::{
    HeaderMap, Response,
    header::{CONTENT_LENGTH, CONTENT_TYPE},
};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};
use trilby_proxy_core::resume::framing::{Splitter, framed};

use crate::{
    body::Body,
    response::{GRPC_STATUS, Rejection},
};

/// A message of a response, or the status that ends it.
pub(crate) type Item = Result<Bytes, HeaderMap>;

/// The messages of a request or a response.
pub(crate) struct Messages {
    body: Body,
    splitter: Splitter,
    /// The gRPC status and its metadata. It stays empty if the body breaks.
    pub(crate) trailers: HeaderMap,
}

/// Returns the body of a gRPC response.
pub(crate) fn body(items: impl Stream<Item = Item> + Send + 'static) -> Body {
    let frame =
        |item: Item| item.map_or_else(Frame::trailers, |message| Frame::data(framed(&message)));
    Body::new(StreamBody::new(items.map(frame).map(Ok::<_, !>)))
}

impl Messages {
    pub(crate) fn new(body: Body) -> Self {
        Self {
            body,
            splitter: Splitter::default(),
            trailers: HeaderMap::new(),
        }
    }

    /// A response without messages can have its status in the head.
    pub(crate) fn of_response(response: Response<Incoming>) -> Self {
        let (mut head, body) = response.into_parts();
        if head.headers.contains_key(GRPC_STATUS) {
            head.headers.remove(CONTENT_TYPE);
            head.headers.remove(CONTENT_LENGTH);
        } else {
            head.headers.clear();
        }
        Self {
            trailers: head.headers,
            ..Self::new(Body::new(body))
        }
    }

    /// Returns the status of a response from daprd that has ended or broken.
    pub(crate) fn status(&self) -> HeaderMap {
        if self.trailers.is_empty() {
            return Rejection::Broken.grpc_status("the connection to daprd was lost");
        }
        self.trailers.clone()
    }

    /// Returns the next message without its prefix, or `None` if the body has ended or broken.
    pub(crate) async fn next(&mut self) -> Option<Bytes> {
        loop {
            if let Some(message) = self.splitter.pop() {
                return Some(message);
            }
            match self.body.frame().await?.ok()?.into_data() {
                Ok(data) => self.splitter.push(&data),
                Err(frame) => self.trailers = frame.into_trailers().ok()?,
            }
        }
    }
}
