//! Sends the small frames of an HTTP/2 connection together.
//!
//! The h2 library writes each DATA frame of at least 256 bytes in two slices, and flushes to make room
//! for the next frame (h2: `src/codec/framed_write.rs`). Every such frame would cost a TLS record and a
//! system call, and wake the peer. h2 flushes once more when it has no frames left, and at the end of
//! every poll (`poll_complete` in `src/proto/streams/streams.rs`).

use std::{
    io::{ErrorKind, IoSlice, Result},
    mem,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, ready},
};

use bytes::BytesMut;
use hyper_util::client::legacy::connect::{Connected, Connection};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_util::io::poll_write_buf;

/// Maximum size of a batch, in bytes. It fills one TLS record.
const MAX_BATCH_BYTES: usize = 16 << 10;

/// A stream that skips the flush after a small DATA frame, and collects the frames until the next flush.
#[derive(Debug)]
pub(crate) struct BatchedWrites<S> {
    stream: S,
    /// False for HTTP/1.1, whose messages hyper already writes at once. A server learns the version
    /// from the first request.
    is_http2: Arc<AtomicBool>,
    batch: BytesMut,
    /// True if the last operation added a DATA frame to the batch.
    skips_flush: bool,
}

impl<S: AsyncWrite + Unpin> BatchedWrites<S> {
    pub(crate) fn new(stream: S, is_http2: Arc<AtomicBool>) -> Self {
        Self {
            stream,
            is_http2,
            batch: BytesMut::new(),
            skips_flush: false,
        }
    }

    fn poll_send_batch(&mut self, context: &mut Context<'_>) -> Poll<Result<()>> {
        self.skips_flush = false;
        while !self.batch.is_empty() {
            let stream = Pin::new(&mut self.stream);
            if ready!(poll_write_buf(stream, context, &mut self.batch))? == 0 {
                return Poll::Ready(Err(ErrorKind::WriteZero.into()));
            }
        }
        // An idle connection keeps no buffer.
        self.batch = BytesMut::new();
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for BatchedWrites<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        data: &[u8],
    ) -> Poll<Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(data)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        let bytes: usize = slices.iter().map(|slice| slice.len()).sum();
        let is_data_frame = slices.len() > 1 && self.is_http2.load(Ordering::Relaxed);
        let is_batched = bytes < MAX_BATCH_BYTES && (is_data_frame || !self.batch.is_empty());
        if !is_batched || self.batch.len() + bytes > MAX_BATCH_BYTES {
            ready!(self.poll_send_batch(context))?;
        }
        if !is_batched {
            return Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        }
        let room = MAX_BATCH_BYTES - self.batch.len();
        self.batch.reserve(room);
        for slice in slices {
            self.batch.extend_from_slice(slice);
        }
        self.skips_flush = is_data_frame;
        Poll::Ready(Ok(bytes))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        if mem::take(&mut self.skips_flush) {
            // Another poll, and so another flush, follows even if h2 stops here.
            context.waker().wake_by_ref();
            return Poll::Ready(Ok(()));
        }
        ready!(self.poll_send_batch(context))?;
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        ready!(self.poll_send_batch(context))?;
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for BatchedWrites<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: Connection> Connection for BatchedWrites<S> {
    fn connected(&self) -> Connected {
        self.stream.connected()
    }
}

#[cfg(test)]
mod tests;
