//! An accepted connection that closes itself when its client is idle for too long.

#[cfg(unix)]
use std::os::fd::{AsFd, BorrowedFd};
use std::{
    io,
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Waker},
    time::Duration,
};

use parking_lot::{Mutex, MutexGuard};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
    time::{Instant, Sleep, sleep_until},
};

use crate::{SourceAddress, waiting::Waiting};

/// Timeouts for a connection that is waiting for its client.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timeouts {
    /// Maximum time between accepting a connection and the start of its first call. This time
    /// includes the handshake and reading the headers. For plain HTTP, it also includes reading the
    /// body.
    pub(crate) first_call: Duration,
    /// Maximum idle time between two calls.
    pub(crate) idle: Duration,
}

/// The connections of one port that are waiting for their clients to send data.
pub(crate) type Port = Mutex<Waiting<Client>>;

/// A TCP connection accepted by a [`Listener`](crate::Listener).
///
/// Reads fail after the client times out. They also fail after the connection is evicted to make
/// room for other connections.
#[derive(Debug)]
pub struct Socket {
    stream: TcpStream,
    client: Client,
    timer: Pin<Box<Sleep>>,
}

/// A handle to the client of an accepted connection. Clones refer to the same connection.
#[derive(Clone, Debug)]
pub struct Client(Arc<Shared>);

/// An in-flight call. The connection counts as in use until this value is dropped.
#[derive(Debug)]
pub struct Call(Client);

#[derive(Debug)]
struct Shared {
    address: SocketAddr,
    port: Arc<Port>,
    idle: Duration,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    calls: usize,
    /// The connection's sequence number in the port's waiting list, if it is waiting.
    number: Option<u64>,
    /// The deadline at which the connection closes, unless a call starts.
    deadline: Instant,
    /// The last time that data, an end of stream or a reset arrived from the client.
    last_activity: Instant,
    evicted: bool,
    disconnected: bool,
    closed: bool,
    reader: Option<Waker>,
}

// === impl Timeouts ===

impl Default for Timeouts {
    fn default() -> Self {
        Self {
            first_call: Duration::from_secs(30),
            // The API server's HTTP clients close idle connections after 90 s. Wait longer, so that
            // they never reuse a connection just as it is being closed.
            idle: Duration::from_mins(5),
        }
    }
}

// === impl Client ===

impl Client {
    pub(crate) fn new(address: SocketAddr, port: Arc<Port>, timeouts: Timeouts) -> Self {
        let client = Self(Arc::new(Shared {
            address,
            port,
            idle: timeouts.idle,
            state: Mutex::new(State {
                calls: 0,
                number: None,
                deadline: Instant::now() + timeouts.first_call,
                last_activity: Instant::now(),
                evicted: false,
                disconnected: false,
                closed: false,
                reader: None,
            }),
        }));
        client.wait(client.0.state.lock());
        client
    }

    /// Returns the client's socket address.
    pub fn address(&self) -> SocketAddr {
        self.0.address
    }

    /// Returns the [`SourceAddress`] under which per-source limits count this connection.
    pub fn source(&self) -> SourceAddress {
        self.0.address.ip().into()
    }

    /// Returns the time since the client last sent anything: data, an end of stream or a reset.
    pub fn silence(&self) -> Duration {
        self.0.state.lock().last_activity.elapsed()
    }

    /// Marks the connection as in use until the returned [`Call`] is dropped. The listener does not
    /// limit connections that are in use. The caller must limit the number of calls, for example
    /// with a [`Quota`](crate::Quota).
    pub fn call(&self) -> Call {
        let mut state = self.0.state.lock();
        state.calls += 1;
        state.evicted = false;
        self.leave(&mut state);
        Call(self.clone())
    }

    /// Closes the connection, aborting all its in-flight calls.
    pub fn disconnect(&self) {
        let mut state = self.0.state.lock();
        state.disconnected = true;
        state.wake();
    }

    /// Adds this connection to the port's list of waiting connections. Adding it may evict another
    /// connection.
    fn wait(&self, mut state: MutexGuard<'_, State>) {
        let (number, excess) = self.0.port.lock().enter(self.source(), self.clone());
        state.number = Some(number);
        drop(state);
        if let Some(client) = excess {
            client.evict();
        }
    }

    fn leave(&self, state: &mut State) {
        if let Some(number) = state.number.take() {
            self.0.port.lock().leave(self.source(), number);
        }
    }

    pub(crate) fn evict(&self) {
        let mut state = self.0.state.lock();
        // The client may have started a call since it was chosen for eviction.
        if state.calls > 0 {
            return;
        }
        state.evicted = true;
        state.wake();
    }

    fn close(&self) {
        let mut state = self.0.state.lock();
        state.closed = true;
        self.leave(&mut state);
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        let client = &self.0;
        let mut state = client.0.state.lock();
        state.calls -= 1;
        if state.calls == 0 && !state.closed {
            state.deadline = Instant::now() + client.0.idle;
            client.wait(state);
        }
    }
}

// === impl State ===

impl State {
    fn wake(&mut self) {
        if let Some(reader) = self.reader.take() {
            reader.wake();
        }
    }
}

// === impl Socket ===

impl Socket {
    pub(crate) fn new(stream: TcpStream, client: Client) -> Self {
        let deadline = client.0.state.lock().deadline;
        Self {
            stream,
            client,
            timer: Box::pin(sleep_until(deadline)),
        }
    }

    /// Returns the handle to this connection's client.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Resolves with an error as soon as the connection must close: on a disconnect, an eviction or
    /// a timeout.
    fn poll_end(&mut self, context: &mut Context<'_>) -> Poll<io::Error> {
        loop {
            let mut state = self.client.0.state.lock();
            if state.disconnected {
                return Poll::Ready(io::ErrorKind::ConnectionAborted.into());
            }
            if state.evicted {
                return Poll::Ready(io::Error::other("closed to make room for other clients"));
            }
            if state.calls == 0 && state.deadline <= Instant::now() {
                return Poll::Ready(io::ErrorKind::TimedOut.into());
            }
            let deadline = match state.calls {
                0 => state.deadline,
                _ => Instant::now() + self.client.0.idle,
            };
            match &mut state.reader {
                Some(reader) => reader.clone_from(context.waker()),
                none => *none = Some(context.waker().clone()),
            }
            drop(state);
            std::task::ready!(self.timer.as_mut().poll(context));
            self.timer.as_mut().reset(deadline);
        }
    }

    /// Turns a pending read or write into an error if the connection must close.
    fn or_end<T>(
        &mut self,
        context: &mut Context<'_>,
        polled: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if polled.is_pending() {
            let error = std::task::ready!(self.poll_end(context));
            tracing::debug!(peer = %self.client.address(), reason = %error, "closing connection");
            return Poll::Ready(Err(error));
        }
        polled
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.client.close();
    }
}

/// Gives access to the file descriptor, for setting socket options.
#[cfg(unix)]
impl AsFd for Socket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.stream.as_fd()
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let read = Pin::new(&mut this.stream).poll_read(context, buffer);
        let is_active = match &read {
            Poll::Ready(Ok(())) => true,
            Poll::Ready(Err(error)) => error.kind() == io::ErrorKind::ConnectionReset,
            Poll::Pending => false,
        };
        if is_active {
            this.client.0.state.lock().last_activity = Instant::now();
        }
        this.or_end(context, read)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let written = Pin::new(&mut this.stream).poll_write(context, bytes);
        this.or_end(context, written)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_shutdown(context)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let written = Pin::new(&mut this.stream).poll_write_vectored(context, bytes);
        this.or_end(context, written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}
