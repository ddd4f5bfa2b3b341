//! Keeps the buffers of HTTP/1.1 connections small.
//!
//! hyper doubles a connection's read buffer whenever a read fills it, up to the
//! [limit on headers](crate::header_limits). A body whose reader has stalled keeps several such buffers
//! alive. With shorter reads, all calls of a pod fit into the memory limit of its relay.

use std::{
    io::{IoSlice, Result},
    pin::Pin,
    task::{Context, Poll, ready},
};

use hyper_util::{
    client::legacy::connect::{Connected, Connection},
    rt::TokioIo,
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Maximum size of a read, in bytes. It never fills a buffer of 16 KiB.
const MAX_READ_BYTES: usize = (16 << 10) - 1;

/// A stream whose reads return at most [`MAX_READ_BYTES`].
#[derive(Debug)]
pub(crate) struct ShortReads<S>(pub(crate) S);

impl<S: AsyncRead + Unpin> AsyncRead for ShortReads<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        let stream = Pin::new(&mut self.0);
        if buffer.remaining() <= MAX_READ_BYTES {
            return stream.poll_read(context, buffer);
        }
        let mut part = ReadBuf::new(buffer.initialize_unfilled_to(MAX_READ_BYTES));
        ready!(stream.poll_read(context, &mut part))?;
        let read = part.filled().len();
        buffer.advance(read);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ShortReads<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        data: &[u8],
    ) -> Poll<Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, data)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        Pin::new(&mut self.0).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}

impl<S: Connection> Connection for ShortReads<TokioIo<S>> {
    fn connected(&self) -> Connected {
        self.0.inner().connected()
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;

    use super::*;

    #[tokio::test]
    async fn returns_all_data_in_short_reads() {
        let data: Vec<u8> = (0..=250).cycle().take(100_000).collect();
        let mut stream = ShortReads(&data[..]);
        let mut read = Vec::with_capacity(data.len());
        assert_eq!(stream.read_buf(&mut read).await.unwrap(), MAX_READ_BYTES);
        stream.read_to_end(&mut read).await.unwrap();
        assert_eq!(read, data);
    }
}
