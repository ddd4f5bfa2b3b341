//! Fails the connections to a server that is known to be lost.
//!
//! TCP's own timeout for unsent data also expires if the server merely does not read. An HTTP/2 server
//! always reads, but an HTTP/1.1 upload waits for as long as the invoked app or the store does.

use std::{
    future::pending,
    io::{ErrorKind, IoSlice, Result},
    net::SocketAddr,
    pin::Pin,
    task::{Context, Poll, ready},
};

use futures::{
    FutureExt,
    future::{BoxFuture, MaybeDone, maybe_done},
};
use hyper_util::client::legacy::connect::{Connected, Connection};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    sync::broadcast::{self, error::RecvError},
};

/// Number of reports that are kept for a connection that has not seen them yet.
const MAX_REPORTS: usize = 64;

/// Reports of lost servers. Clones share them.
#[derive(Clone, Debug)]
pub(crate) struct Losses(broadcast::Sender<SocketAddr>);

/// A stream that fails instead of waiting, once its server is lost.
pub(super) struct UntilLost<S> {
    stream: S,
    lost: Option<MaybeDone<BoxFuture<'static, ()>>>,
}

// === impl Losses ===

impl Default for Losses {
    fn default() -> Self {
        Self(broadcast::Sender::new(MAX_REPORTS))
    }
}

impl Losses {
    /// Fails the connections to `server` that are open now.
    pub(crate) fn report(&self, server: SocketAddr) {
        self.0.send(server).ok();
    }

    /// Returns a future that completes at the next report of `server`.
    pub(super) fn of(&self, server: SocketAddr) -> BoxFuture<'static, ()> {
        let mut reports = self.0.subscribe();
        let reported = async move {
            loop {
                match reports.recv().await {
                    Ok(lost) if lost == server => return,
                    Err(RecvError::Closed) => pending().await,
                    Ok(_) | Err(RecvError::Lagged(_)) => {}
                }
            }
        };
        reported.boxed()
    }
}

// === impl UntilLost ===

impl<S: Unpin> UntilLost<S> {
    pub(super) fn new(stream: S, lost: Option<BoxFuture<'static, ()>>) -> Self {
        let lost = lost.map(maybe_done);
        Self { stream, lost }
    }

    fn poll<T>(
        &mut self,
        context: &mut Context<'_>,
        operation: impl FnOnce(Pin<&mut S>, &mut Context<'_>) -> Poll<Result<T>>,
    ) -> Poll<Result<T>> {
        let polled = operation(Pin::new(&mut self.stream), context);
        let Some(lost) = self.lost.as_mut().filter(|_| polled.is_pending()) else {
            return polled;
        };
        ready!(lost.poll_unpin(context));
        Poll::Ready(Err(ErrorKind::TimedOut.into()))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for UntilLost<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        self.get_mut()
            .poll(context, |stream, context| stream.poll_read(context, buffer))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for UntilLost<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        data: &[u8],
    ) -> Poll<Result<usize>> {
        self.get_mut()
            .poll(context, |stream, context| stream.poll_write(context, data))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        self.get_mut().poll(context, |stream, context| {
            stream.poll_write_vectored(context, slices)
        })
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        self.get_mut().poll(context, S::poll_flush)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        self.get_mut().poll(context, S::poll_shutdown)
    }
}

impl<S: Connection> Connection for UntilLost<S> {
    fn connected(&self) -> Connected {
        self.stream.connected()
    }
}
