//! An accepted connection, which ends by itself when its client keeps it waiting.

use std::{
    io,
    net::SocketAddr,
    os::fd::{AsFd, BorrowedFd},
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

use crate::{Source, waiting::Waiting};

/// How long clients may keep a connection waiting.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Times {
    /// From being accepted to the first call: handshake, headers, and for plain HTTP the body.
    pub(crate) first_call: Duration,
    /// Between two calls.
    pub(crate) idle: Duration,
}

/// The connections of a port that wait for their clients.
pub(crate) type Port = Mutex<Waiting<Client>>;

/// A TCP connection of a [`Listener`](crate::Listener).
///
/// Reading fails when the client has had its time, or has to give way to others.
#[derive(Debug)]
pub struct Socket {
    stream: TcpStream,
    client: Client,
    timer: Pin<Box<Sleep>>,
}

/// The other end of a connection. Clones are the same.
#[derive(Clone, Debug)]
pub struct Client(Arc<Shared>);

/// A call under way: the connection is in use until it is dropped.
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
    /// The number among the waiting ones.
    number: Option<u64>,
    /// When the connection ends, unless a call begins.
    until: Instant,
    /// When data, an end of stream or a reset last arrived from the client.
    heard: Instant,
    gives_way: bool,
    disconnects: bool,
    closed: bool,
    reader: Option<Waker>,
}

// === impl Times ===

impl Default for Times {
    fn default() -> Self {
        Self {
            first_call: Duration::from_secs(30),
            // Clients of the API server close after 90 s, and must not meet a connection that closes
            // just then.
            idle: Duration::from_mins(5),
        }
    }
}

// === impl Client ===

impl Client {
    pub(crate) fn new(address: SocketAddr, port: Arc<Port>, times: Times) -> Self {
        let client = Self(Arc::new(Shared {
            address,
            port,
            idle: times.idle,
            state: Mutex::new(State {
                calls: 0,
                number: None,
                until: Instant::now() + times.first_call,
                heard: Instant::now(),
                gives_way: false,
                disconnects: false,
                closed: false,
                reader: None,
            }),
        }));
        client.wait(client.0.state.lock());
        client
    }

    /// Its address.
    pub fn address(&self) -> SocketAddr {
        self.0.address
    }

    /// What its connections count for.
    pub fn source(&self) -> Source {
        self.0.address.ip().into()
    }

    /// Returns the time since data, an end of stream or a reset last arrived from the client.
    pub fn silence(&self) -> Duration {
        self.0.state.lock().heard.elapsed()
    }

    /// Begins a call. Only for one that is bounded by other means, such as a [`Quota`](crate::Quota).
    pub fn call(&self) -> Call {
        let mut state = self.0.state.lock();
        state.calls += 1;
        state.gives_way = false;
        self.leave(&mut state);
        Call(self.clone())
    }

    /// Ends the connection, with all calls that are under way.
    pub fn disconnect(&self) {
        let mut state = self.0.state.lock();
        state.disconnects = true;
        state.wake();
    }

    /// Counts among the waiting; another one may have to give way.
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
        // It may have begun one since it was chosen.
        if state.calls > 0 {
            return;
        }
        state.gives_way = true;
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
            state.until = Instant::now() + client.0.idle;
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
        let until = client.0.state.lock().until;
        Self {
            stream,
            client,
            timer: Box::pin(sleep_until(until)),
        }
    }

    /// The other end.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Why the connection ends, as soon as it has to.
    fn poll_end(&mut self, context: &mut Context<'_>) -> Poll<io::Error> {
        loop {
            let mut state = self.client.0.state.lock();
            if state.disconnects {
                return Poll::Ready(io::ErrorKind::ConnectionAborted.into());
            }
            if state.gives_way {
                return Poll::Ready(io::Error::other("closed to make room for other clients"));
            }
            if state.calls == 0 && state.until <= Instant::now() {
                return Poll::Ready(io::ErrorKind::TimedOut.into());
            }
            let until = match state.calls {
                0 => state.until,
                _ => Instant::now() + self.client.0.idle,
            };
            match &mut state.reader {
                Some(reader) => reader.clone_from(context.waker()),
                none => *none = Some(context.waker().clone()),
            }
            drop(state);
            std::task::ready!(self.timer.as_mut().poll(context));
            self.timer.as_mut().reset(until);
        }
    }

    /// Whatever the client keeps waiting ends with the connection.
    fn or_end<T>(
        &mut self,
        context: &mut Context<'_>,
        polled: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if polled.is_pending() {
            return self.poll_end(context).map(Err);
        }
        polled
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.client.close();
    }
}

/// For options of the socket.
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
        let is_heard = match &read {
            Poll::Ready(Ok(())) => true,
            Poll::Ready(Err(error)) => error.kind() == io::ErrorKind::ConnectionReset,
            Poll::Pending => false,
        };
        if is_heard {
            this.client.0.state.lock().heard = Instant::now();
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
