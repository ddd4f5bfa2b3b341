//! A TCP listener that always accepts new connections. To make room, the listener closes
//! connections that are waiting for their clients to send data.

use std::{
    future::poll_fn,
    io,
    net::SocketAddr,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use parking_lot::Mutex;
use rustix::io::Errno;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpSocket, TcpStream},
    task::yield_now,
    time::sleep,
};

use crate::{
    Client, Socket,
    socket::{Port, Timeouts},
    waiting::Waiting,
};

/// A port's waiting connections may use at most the file descriptor limit divided by this number. A
/// process has up to four ports. Each port must leave descriptors for the other ports and for
/// files.
const SHARE_OF_DESCRIPTORS: u64 = 8;
/// During a burst, a port's waiting connections may use at most the file descriptor limit divided
/// by this number. Bursts are allowed only on ports that serve sidecars.
const BURST_SHARE_OF_DESCRIPTORS: u64 = 3;
/// Length of the accept queue. The queue is long because all sidecars of a cluster connect
/// simultaneously after a restart. If the queue is full, a client waits a second before retrying.
/// The kernel may apply a lower limit.
const BACKLOG: u32 = 8192;
/// Delay after a failed accept, for example when the process is out of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// A source of incoming connections, such as a TCP or TLS listener.
pub trait Accept: Send {
    /// The byte stream of an accepted connection.
    type Io: AsyncRead + AsyncWrite + Unpin + Send + 'static;

    /// Waits for the next connection, and returns it with its [`Client`]. Must be cancel safe.
    fn accept(&mut self) -> impl Future<Output = (Self::Io, Client)> + Send;
}

/// A TCP listener that limits how many connections may wait for their clients to send data. It also
/// limits how long each connection may wait.
#[derive(Debug)]
pub struct Listener {
    /// One socket per bound address. Never empty.
    sockets: Vec<TcpListener>,
    port: Arc<Port>,
    timeouts: Timeouts,
}

// === impl Listener ===

impl Listener {
    /// Listens on `addresses`. Skips an address if this host does not support its address family.
    ///
    /// `[::]` covers both IPv4 and IPv6. Addresses listed after `[::]` are used only if `[::]`
    /// cannot be bound.
    ///
    /// Up to `max_waiting` connections may wait for their clients to send data. This limit is
    /// reduced if the file descriptor limit is low.
    ///
    /// # Errors
    /// Fails if an address is in use, or none of the addresses can be bound.
    ///
    /// # Panics
    /// Panics if called outside a tokio runtime.
    pub fn bind(addresses: &[SocketAddr], max_waiting: usize) -> io::Result<Self> {
        let mut sockets = Vec::new();
        let mut failure = io::ErrorKind::InvalidInput.into();
        for address in addresses {
            let is_any = address.ip().is_unspecified();
            match listen(*address) {
                Ok(socket) => sockets.push(socket),
                Err(error) if is_any || is_missing(&error) => {
                    tracing::debug!(%address, %error, "failed to listen; skipping the address");
                    failure = error;
                }
                Err(error) => return Err(error),
            }
            if is_any && !sockets.is_empty() {
                break;
            }
        }
        if sockets.is_empty() {
            return Err(failure);
        }
        let max_waiting = max_waiting.min(share_of_descriptors(SHARE_OF_DESCRIPTORS));
        Ok(Self {
            sockets,
            port: Arc::new(Mutex::new(Waiting::new(max_waiting))),
            timeouts: Timeouts::default(),
        })
    }

    /// Sets the client timeouts. `first_call` is how long a client may take to make its first call
    /// (default 30 seconds). `idle` is how long a client may be idle between calls (default 5
    /// minutes). Neither timeout may exceed a year.
    #[must_use]
    pub fn with_timeouts(self, first_call: Duration, idle: Duration) -> Self {
        let timeouts = Timeouts { first_call, idle };
        Self { timeouts, ..self }
    }

    /// Sets only the time within which a new connection must start its first call.
    #[must_use]
    pub const fn with_first_call_timeout(mut self, first_call: Duration) -> Self {
        self.timeouts.first_call = first_call;
        self
    }

    /// Allows up to `burst` waiting connections when many clients connect at once. This raised
    /// limit is capped at a third of the file descriptor limit.
    ///
    /// Between the normal limit (`max_waiting`) and the raised limit, the listener evicts only
    /// connections that have waited for at least 5 s. The listener never stops accepting, so a
    /// flood cannot fill the accept queue and block other clients.
    #[must_use]
    pub fn with_burst(self, burst: usize) -> Self {
        let burst = burst.min(share_of_descriptors(BURST_SHARE_OF_DESCRIPTORS));
        self.port.lock().allow_burst(burst);
        self
    }

    /// Returns the local address of the listener, or the first one if there are several.
    ///
    /// # Errors
    /// Fails if the operating system cannot report the socket's address.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.sockets[0].local_addr()
    }

    /// Waits for the next connection. This method is cancel safe.
    pub async fn next(&mut self) -> Socket {
        loop {
            // Let accepted connections process their input first. Otherwise, during a burst, a
            // connection could be evicted as waiting although its client has already sent a
            // request.
            yield_now().await;
            match poll_fn(|context| self.poll_accept(context)).await {
                Ok((stream, address)) => {
                    // Send small messages without delay. If this fails, it only costs latency.
                    if let Err(error) = stream.set_nodelay(true) {
                        tracing::debug!(peer = %address, %error, "failed to set TCP_NODELAY");
                    }
                    let port = Arc::clone(&self.port);
                    return Socket::new(stream, Client::new(address, port, self.timeouts));
                }
                Err(error) => {
                    tracing::warn!(%error, "failed to accept a connection");
                    // A client takes its own lock before the port's lock, so release the port's
                    // lock before evicting.
                    let evicted = self.port.lock().evict();
                    if let Some(client) = evicted {
                        client.evict();
                    }
                    sleep(ACCEPT_RETRY_DELAY).await;
                }
            }
        }
    }

    fn poll_accept(&self, context: &mut Context<'_>) -> Poll<io::Result<(TcpStream, SocketAddr)>> {
        let mut polled = self
            .sockets
            .iter()
            .map(|socket| socket.poll_accept(context));
        polled.find(Poll::is_ready).unwrap_or(Poll::Pending)
    }
}

impl Accept for Listener {
    type Io = Socket;

    async fn accept(&mut self) -> (Socket, Client) {
        let socket = self.next().await;
        let client = socket.client().clone();
        (socket, client)
    }
}

fn share_of_descriptors(divisor: u64) -> usize {
    #[cfg(unix)]
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
    #[cfg(windows)]
    let limit: Option<u64> = None;
    let share = limit.and_then(|limit| usize::try_from(limit / divisor).ok());
    share.unwrap_or(usize::MAX)
}

/// Returns true if `error` means that this host lacks the address or the address family, for
/// example because IPv6 is disabled.
fn is_missing(error: &io::Error) -> bool {
    let missing = [Errno::ADDRNOTAVAIL, Errno::AFNOSUPPORT];
    Errno::from_io_error(error).is_some_and(|error| missing.contains(&error))
}

fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() {
        TcpSocket::new_v4()?
    } else {
        TcpSocket::new_v6()?
    };
    // Set `SO_REUSEADDR` like tokio does, so that a restart need not wait for old connections to
    // leave `TIME_WAIT`. On Windows, the option would let another process take over the port.
    #[cfg(unix)]
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, Ipv6Addr};

    use super::*;

    #[tokio::test]
    async fn accepts_on_both_loopback_addresses() {
        let free = listen((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        let port = free.local_addr().unwrap().port();
        let both = [
            (Ipv4Addr::LOCALHOST, port).into(),
            (Ipv6Addr::LOCALHOST, port).into(),
        ];
        let taken = Listener::bind(&both, 1).unwrap_err();
        assert_eq!(taken.kind(), io::ErrorKind::AddrInUse);
        drop(free);
        let mut listener = Listener::bind(&both, 1).unwrap();
        for address in both {
            let (client, accepted) = tokio::join!(TcpStream::connect(address), listener.next());
            let own = client.unwrap().local_addr().unwrap();
            assert_eq!(accepted.client().address(), own);
        }
    }

    #[tokio::test]
    async fn disconnect_aborts_connection_with_call_in_flight() {
        let mut listener = Listener::bind(&[([127, 0, 0, 1], 0).into()], 1).unwrap();
        let _stream = TcpStream::connect(listener.address().unwrap()).await;
        let mut socket = listener.next().await;
        let client = socket.client().clone();
        let _call = client.call();
        let reading = tokio::io::AsyncReadExt::read_u8(&mut socket);
        let (read, ()) = tokio::join!(reading, async { client.disconnect() });
        assert_eq!(read.unwrap_err().kind(), io::ErrorKind::ConnectionAborted);
    }
}
