//! Request bodies that can be sent again, and response bodies that keep a drop guard alive.

mod recording;

use std::{
    collections::VecDeque,
    future::poll_fn,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

pub(crate) use axum::body::Body;
use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use parking_lot::Mutex;
pub(crate) use recording::Recording;
use trilby_runtime::{BoxError, chain};

/// Maximum size of a response that the proxy reads itself, in bytes. Such responses hold the app's
/// configuration or its health.
pub(crate) const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// A request body that can be sent again in another attempt. If the HTTP client fails to connect,
/// it drops the request without reading the body. A clone of this value then still has the whole
/// body.
#[derive(Clone)]
pub(crate) enum ReplayBody {
    /// The body of a received request.
    Received(Arc<Mutex<Buffered>>),
    /// A body that the proxy generated or has read completely.
    Own(Full<Bytes>),
}

/// A received body, and the data that has been read from it but not yet sent.
pub(crate) struct Buffered {
    buffer: VecDeque<Bytes>,
    body: Body,
}

/// A response body that keeps a drop guard alive until the body ends or is dropped.
pub(crate) struct GuardedBody<B, G> {
    body: B,
    _guard: G,
}

/// Reads a response of up to [`MAX_RESPONSE_BYTES`].
pub(crate) async fn read_whole(body: Body) -> Result<Bytes, BoxError> {
    let collected = Limited::new(body, MAX_RESPONSE_BYTES).collect().await?;
    Ok(collected.to_bytes())
}

// === impl ReplayBody ===

impl ReplayBody {
    pub(crate) fn new(
        body: impl HttpBody<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
    ) -> Self {
        if body.is_end_stream() {
            return Self::empty();
        }
        let buffer = VecDeque::new();
        let body = Body::new(body);
        Self::Received(Arc::new(Mutex::new(Buffered { buffer, body })))
    }

    /// Returns the bytes that have been read but not yet sent.
    pub(crate) fn buffered(&self) -> Vec<u8> {
        match self {
            Self::Received(received) => received.lock().buffer.iter().flatten().copied().collect(),
            Self::Own(_) => Vec::new(),
        }
    }

    /// Reads the next frame into the buffer. Returns false if the body has no more data.
    pub(crate) async fn buffer_next(&self) -> bool {
        let Self::Received(received) = self else {
            return false;
        };
        let frame =
            poll_fn(|context| Pin::new(&mut received.lock().body).poll_frame(context)).await;
        let data = match frame {
            Some(Ok(frame)) => frame.into_data().ok(),
            Some(Err(error)) => {
                tracing::debug!(error = chain(&error), "failed to read a request's body");
                None
            }
            None => None,
        };
        let has_data = data.is_some();
        received.lock().buffer.extend(data);
        has_data
    }

    /// Reads until the buffer has `bytes`, or the body ends. Returns the size of the buffer.
    ///
    /// # Errors
    /// Fails if the body is cut off.
    pub(crate) async fn read_ahead(&self, bytes: usize) -> Result<usize, axum::Error> {
        let Self::Received(received) = self else {
            return Ok(0);
        };
        let mut size: usize = received.lock().buffer.iter().map(Bytes::len).sum();
        while size < bytes {
            let frame =
                poll_fn(|context| Pin::new(&mut received.lock().body).poll_frame(context)).await;
            let Some(frame) = frame.transpose()? else {
                break;
            };
            let data = frame.into_data().unwrap_or_default();
            size += data.len();
            received.lock().buffer.push_back(data);
        }
        Ok(size)
    }

    /// Copies the first bytes that have been read but not yet sent.
    pub(crate) fn peek(&self, start: &mut [u8]) {
        if let Self::Received(received) = self {
            for (to, byte) in start
                .iter_mut()
                .zip(received.lock().buffer.iter().flatten())
            {
                *to = *byte;
            }
        }
    }

    /// Returns a body that can also be sent again after it was read, or `None` if this body has more
    /// than `limit` bytes. In that case, this body still has all its data.
    ///
    /// # Errors
    /// Fails if the body is cut off.
    pub(crate) async fn repeatable(&self, limit: usize) -> Result<Option<Self>, axum::Error> {
        Ok(self.whole(limit).await?.map(Self::from))
    }

    /// Like [`Self::repeatable`], but returns the bytes.
    pub(crate) async fn whole(&self, limit: usize) -> Result<Option<Bytes>, axum::Error> {
        let received = match self {
            Self::Received(received) => received,
            Self::Own(body) => return Ok(Some(body.clone().into_inner().unwrap_or_default())),
        };
        if self.read_ahead(limit.saturating_add(1)).await? > limit {
            return Ok(None);
        }
        let whole = self.buffered().into();
        received.lock().buffer.clear();
        Ok(Some(whole))
    }

    pub(crate) fn empty() -> Self {
        Self::Own(Full::default())
    }

    /// Returns the body of a request that has these headers and no content.
    pub(crate) fn without_content(headers: &http::HeaderMap) -> Self {
        if crate::headers::is_grpc(headers) {
            // An empty gRPC message: uncompressed, with length zero.
            Self::Own(Bytes::from_static(&[0; 5]).into())
        } else {
            Self::empty()
        }
    }
}

impl From<Bytes> for ReplayBody {
    fn from(bytes: Bytes) -> Self {
        Self::Own(bytes.into())
    }
}

impl HttpBody for ReplayBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        match self.get_mut() {
            Self::Received(received) => {
                let mut received = received.lock();
                match received.buffer.pop_front() {
                    Some(data) => Poll::Ready(Some(Ok(Frame::data(data)))),
                    None => Pin::new(&mut received.body).poll_frame(context),
                }
            }
            Self::Own(body) => Pin::new(body)
                .poll_frame(context)
                .map_err(|never| match never {}),
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Received(received) => {
                let received = received.lock();
                received.buffer.is_empty() && received.body.is_end_stream()
            }
            Self::Own(body) => body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Received(received) => received.lock().size_hint(),
            Self::Own(body) => body.size_hint(),
        }
    }
}

// === impl Buffered ===

impl Buffered {
    fn size_hint(&self) -> SizeHint {
        let buffered = self
            .buffer
            .iter()
            .map(|data| data.len() as u64)
            .sum::<u64>();
        let rest = self.body.size_hint();
        let mut hint = SizeHint::new();
        hint.set_lower(buffered + rest.lower());
        if let Some(upper) = rest.upper() {
            hint.set_upper(buffered + upper);
        }
        hint
    }
}

// === impl GuardedBody ===

impl<B, G> GuardedBody<B, G>
where
    B: HttpBody<Data = Bytes, Error: Into<BoxError>> + Send + Unpin + 'static,
    G: Send + Unpin + 'static,
{
    /// Boxes `body`, and keeps `guard` alive until the body is dropped.
    pub(crate) fn boxed(body: B, guard: G) -> Body {
        Body::new(Self {
            body,
            _guard: guard,
        })
    }
}

impl<B, G> HttpBody for GuardedBody<B, G>
where
    B: HttpBody<Data = Bytes> + Unpin,
    G: Unpin,
{
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        Pin::new(&mut self.get_mut().body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
