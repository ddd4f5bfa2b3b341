//! gRPC responses that count toward a quota until their client has read them.
//!
//! The HTTP/2 server takes a whole message from a response body, however slowly the client reads.
//! A share of a quota must therefore live as long as the bytes of the message, not as the body.

use std::sync::Arc;

use axum::{
    body::Bytes,
    http::{HeaderMap, Response},
};
use futures::{Stream, StreamExt, stream};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use parking_lot::Mutex;
use prost::Message;
use tonic::{Status, body::Body};

use crate::call_log::logged;

/// Bytes that keep another value alive.
struct Holding<H> {
    bytes: Bytes,
    _held: H,
}

impl<H> AsRef<[u8]> for Holding<H> {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// A response extension whose body replaces the body that tonic generates.
#[derive(Clone)]
struct Replacement(Arc<Mutex<Body>>);

/// Returns a gRPC response that keeps `held` alive until the response has been sent. `held` can be
/// a [`crate::Share`] of a quota, for example. The server must use a [`crate::CallLimit`].
pub fn holding<T>(message: T, held: impl Send + Sync + 'static) -> tonic::Response<T> {
    let mut response = tonic::Response::new(message);
    response.extensions_mut().insert(Arc::new(held));
    response
}

/// Returns a streaming gRPC response that keeps the value next to each message alive until that
/// message has been sent. The stream ends at its first error. The server must use a
/// [`crate::CallLimit`].
///
/// Unlike tonic's encoder, the response keeps no buffer of the size of its largest message.
pub fn streaming<M: Message + 'static, H: Send + 'static>(
    messages: impl Stream<Item = Result<(M, H), Status>> + Send + 'static,
) -> tonic::Response<stream::Empty<Result<M, Status>>> {
    let frames = stream::unfold(Some(messages.boxed()), async |messages| {
        let mut messages = messages?;
        Some(match messages.next().await {
            Some(Ok((message, held))) => {
                (Frame::data(hold(encode(&message), held)), Some(messages))
            }
            Some(Err(status)) => (trailers(&status), None),
            None => (trailers(&Status::ok("")), None),
        })
    });
    let body = Body::new(StreamBody::new(frames.map(Ok::<_, !>)));
    let mut response = tonic::Response::new(stream::empty());
    response
        .extensions_mut()
        .insert(Replacement(Arc::new(Mutex::new(body))));
    response
}

/// Keeps `held` and the response's extensions alive until all of the response has been sent. The
/// response is [`logged`].
pub(crate) fn hold_until_sent(
    mut response: Response<Body>,
    held: impl Send + Sync + 'static,
) -> Response<Body> {
    if let Some(Replacement(body)) = response.extensions_mut().remove() {
        *response.body_mut() = std::mem::take(&mut body.lock());
    }
    let held = Arc::new((held, response.extensions().clone()));
    logged(response).map(|body| {
        Body::new(
            body.map_frame(move |frame| frame.map_data(|bytes| hold(bytes, Arc::clone(&held)))),
        )
    })
}

/// Returns the same bytes, which keep `held` alive until they and all their clones are dropped.
pub fn hold(bytes: Bytes, held: impl Send + 'static) -> Bytes {
    Bytes::from_owner(Holding { bytes, _held: held })
}

/// Encodes an uncompressed Length-Prefixed-Message (gRPC over HTTP2).
fn encode(message: &impl Message) -> Bytes {
    let length = message.encoded_len();
    let mut bytes = Vec::with_capacity(1 + size_of::<u32>() + length);
    bytes.push(0);
    bytes.extend(u32::try_from(length).unwrap_or(u32::MAX).to_be_bytes());
    // Encoding into a `Vec` cannot fail.
    let _ = message.encode(&mut bytes);
    bytes.into()
}

fn trailers(status: &Status) -> Frame<Bytes> {
    let mut trailers = HeaderMap::new();
    // A client treats trailers without a status as an error.
    let _ = status.add_header(&mut trailers);
    Frame::trailers(trailers)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_streamed_message_holds_its_value_until_its_bytes_are_dropped() {
        let held = Arc::new(());
        let messages = [Ok((7_u32, Arc::clone(&held))), Err(Status::aborted("end"))];
        let (_, _, extensions) = streaming(stream::iter(messages)).into_parts();
        let mut response = Response::new(Body::empty());
        *response.extensions_mut() = extensions;
        let mut body = hold_until_sent(response, ()).into_body();

        let message = body.frame().await.unwrap().unwrap().into_data().unwrap();
        assert_eq!(*message, [0, 0, 0, 0, 2, 8, 7]);
        let trailers = body.collect().await.unwrap().trailers().cloned().unwrap();
        assert_eq!(Status::from_header_map(&trailers).unwrap().message(), "end");
        assert_eq!(Arc::strong_count(&held), 2);
        drop(message);
        assert_eq!(Arc::strong_count(&held), 1);
    }
}
