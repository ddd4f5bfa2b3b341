//! Bounds the memory of the responses that wait for their readers.

use std::{
    io,
    net::IpAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use hyper::body::{Body as HttpBody, Frame, SizeHint};

use super::budget::{Budget, Reservation};
use crate::{
    body::Body,
    upstream::{SEND_BUFFER_BYTES, WINDOW_BYTES},
};

/// The memory of a response whose buffers are full, in bytes.
const STALLED_BYTES: u64 = 2 * WINDOW_BYTES as u64;

/// A response that counts toward a budget while the server does not ask for its next frame. The server
/// stops asking when its buffer is full.
///
/// Flow control cannot take back the data that daprd has sent, so a response without room fails.
pub(super) struct Unread {
    body: Body,
    budget: Arc<Budget>,
    client: IpAddr,
    sent_bytes: usize,
    reservation: Option<Reservation>,
}

impl Unread {
    pub(super) const fn new(body: Body, budget: Arc<Budget>, client: IpAddr) -> Self {
        Self {
            body,
            budget,
            client,
            sent_bytes: 0,
            reservation: None,
        }
    }
}

impl HttpBody for Unread {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let this = self.get_mut();
        this.reservation = None;
        let frame = ready!(Pin::new(&mut this.body).poll_frame(context));
        let Some(data) = frame.iter().flatten().find_map(Frame::data_ref) else {
            return Poll::Ready(frame);
        };
        this.sent_bytes = this.sent_bytes.saturating_add(data.len());
        if this.sent_bytes >= SEND_BUFFER_BYTES && !this.body.is_end_stream() {
            this.reservation = this.budget.try_reserve(this.client, STALLED_BYTES);
            if this.reservation.is_none() {
                let message = "the pod has too many responses that it does not read";
                tracing::debug!(client = %this.client, "aborted a response, because {message}");
                return Poll::Ready(Some(Err(axum::Error::new(io::Error::other(message)))));
            }
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
