//! A listening socket that is always free for the next client.

use std::{
    future::poll_fn,
    io,
    net::SocketAddr,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use parking_lot::Mutex;
use rustix::{
    io::Errno,
    process::{Resource, getrlimit},
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpSocket, TcpStream},
    task::yield_now,
    time::sleep,
};

use crate::{
    Client, Socket,
    socket::{Port, Times},
    waiting::Waiting,
};

/// A process has up to four ports, each of which leaves descriptors for the others and for files.
const SHARE_OF_DESCRIPTORS: u64 = 8;
/// The same divisor for a burst, which only the ports for sidecars allow.
const BURST_SHARE_OF_DESCRIPTORS: u64 = 3;
/// How many may wait to be accepted: all sidecars of a cluster come at once after a restart, and
/// whoever finds the queue full tries again only a second later. The kernel has a limit of its own.
const BACKLOG: u32 = 8192;
/// After a failed accept (no descriptors left, say), before the next.
const PAUSE: Duration = Duration::from_millis(100);

/// Where connections come from.
pub trait Accept: Send {
    /// What is spoken over.
    type Io: AsyncRead + AsyncWrite + Unpin + Send + 'static;

    /// The next connection, and who is at its other end. May be dropped before its end.
    fn accept(&mut self) -> impl Future<Output = (Self::Io, Client)> + Send;
}

/// A TCP port.
#[derive(Debug)]
pub struct Listener {
    /// One for each address; never empty.
    sockets: Vec<TcpListener>,
    port: Arc<Port>,
    times: Times,
}

// === impl Listener ===

impl Listener {
    /// Listens on these addresses, but those of a family that this machine lacks. `[::]` has all of both
    /// families; what follows it is for where it can't be bound. Up to `most_waiting` connections may wait
    /// for their clients at once; fewer if the process may open few files.
    ///
    /// # Errors
    /// If one is in use, or none can be bound.
    ///
    /// # Panics
    /// Outside of a tokio runtime.
    pub fn bind(addresses: &[SocketAddr], most_waiting: usize) -> io::Result<Self> {
        let (mut sockets, mut failure) = (Vec::new(), io::ErrorKind::InvalidInput.into());
        for address in addresses {
            let is_any = address.ip().is_unspecified();
            match listen(*address) {
                Ok(socket) => sockets.push(socket),
                Err(error) if is_any || is_missing(&error) => failure = error,
                Err(error) => return Err(error),
            }
            if is_any && !sockets.is_empty() {
                break;
            }
        }
        if sockets.is_empty() {
            return Err(failure);
        }
        let most_waiting = most_waiting.min(share_of_descriptors(SHARE_OF_DESCRIPTORS));
        Ok(Self {
            sockets,
            port: Arc::new(Mutex::new(Waiting::new(most_waiting))),
            times: Times::default(),
        })
    }

    /// Gives clients other times than half a minute until their first call, and five minutes between
    /// two. Neither may be longer than a year.
    #[must_use]
    pub fn with_times(self, first_call: Duration, idle: Duration) -> Self {
        let times = Times { first_call, idle };
        Self { times, ..self }
    }

    /// Lets up to `burst` connections wait if they arrive at once, or a third of the file
    /// descriptor limit if that is lower.
    ///
    /// Between `most_waiting` and this limit, only connections that have waited for 5 s are closed.
    /// The listener never stops accepting, so a flood cannot fill the backlog for other clients.
    #[must_use]
    pub fn with_burst(self, burst: usize) -> Self {
        let burst = burst.min(share_of_descriptors(BURST_SHARE_OF_DESCRIPTORS));
        self.port.lock().allow_burst(burst);
        self
    }

    /// Where it listens; the first address if there are several.
    ///
    /// # Errors
    /// If the socket can't tell.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.sockets[0].local_addr()
    }

    /// The next connection. May be dropped before its end.
    pub async fn next(&mut self) -> Socket {
        loop {
            // Whatever accepted clients have sent comes first. So one that is found waiting waits for
            // its client, not for us, however many come at once.
            yield_now().await;
            match poll_fn(|context| self.poll_accept(context)).await {
                Ok((stream, address)) => {
                    // Small messages must not wait for others; a failure only costs latency.
                    let _ = stream.set_nodelay(true);
                    let port = Arc::clone(&self.port);
                    return Socket::new(stream, Client::new(address, port, self.times));
                }
                Err(error) => {
                    tracing::warn!(%error, "accepting a connection failed");
                    // Clients lock themselves before the port, so it must be free by then.
                    let evicted = self.port.lock().evict();
                    if let Some(client) = evicted {
                        client.evict();
                    }
                    sleep(PAUSE).await;
                }
            }
        }
    }

    fn poll_accept(&self, context: &mut Context<'_>) -> Poll<io::Result<(TcpStream, SocketAddr)>> {
        let mut polled = self.sockets.iter().map(|it| it.poll_accept(context));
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
    let descriptors = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    usize::try_from(descriptors / divisor).unwrap_or(usize::MAX)
}

/// Whether this machine has no such address, as where IPv6 is off.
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
    // As tokio does: a restart must not wait for connections of before to be forgotten.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, Ipv6Addr};

    use super::*;

    #[tokio::test]
    async fn one_port_answers_on_both_loopbacks() {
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
    async fn a_client_is_disconnected_in_the_middle_of_a_call() {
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
