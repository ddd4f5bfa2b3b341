//! Passes the callers of a retired daprd on to the app's sidecars.
//!
//! Other apps keep calling daprd's address for 20 seconds, and retry only that address (Dapr:
//! `pkg/messaging/direct_messaging.go`). The proxy therefore takes over daprd's internal port, and
//! passes each connection on to a sidecar. A sidecar has the same SPIFFE ID, so mTLS is end to end.

use std::{
    io,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use futures::{StreamExt, stream};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    sync::watch,
    time::{Instant, sleep, timeout},
};

/// Interval between the attempts to open daprd's port. Callers are refused until one succeeds.
const BIND_INTERVAL: Duration = Duration::from_millis(1);
/// Maximum time until daprd closes its port. daprd may deny the request to exit, and then gets
/// SIGTERM after its shutdown delay.
const EXIT_TIMEOUT: Duration = Duration::from_mins(1);
/// Delay after a failed accept, for example when the process is out of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// Time for which the proxy keeps daprd's port. It covers the caches of DNS and of other daprd
/// processes. If the pod still exists after that, daprd must get its port back, or its restarts
/// would slow down.
const PASS_ON_TIME: Duration = Duration::from_mins(1);
/// Maximum number of connections that are passed on at once.
const MAX_CONNECTIONS: usize = 4_096;

type Successors = watch::Receiver<Vec<SocketAddr>>;

/// Listens on `port` of this pod's address once daprd has closed it, for [`PASS_ON_TIME`].
pub(super) async fn run(own: Option<IpAddr>, port: u16, successors: Successors, connect: Duration) {
    let listener = match bind_when_free(own, port).await {
        Ok(listener) => listener,
        Err(error) => {
            return tracing::warn!(%error, "failed to pass calls on to the app's sidecars");
        }
    };
    let clients = stream::unfold(listener, async |listener| {
        Some((accept(&listener).await, listener))
    });
    let pass_on = |(number, client)| pass_on(client, number, &successors, connect);
    let clients = clients.take_until(sleep(PASS_ON_TIME)).enumerate();
    clients.for_each_concurrent(MAX_CONNECTIONS, pass_on).await;
}

async fn bind_when_free(own: Option<IpAddr>, port: u16) -> io::Result<TcpListener> {
    let address = SocketAddr::new(own.ok_or(io::ErrorKind::AddrNotAvailable)?, port);
    let deadline = Instant::now() + EXIT_TIMEOUT;
    loop {
        match TcpListener::bind(address).await {
            Err(_) if Instant::now() < deadline => sleep(BIND_INTERVAL).await,
            bound => return bound,
        }
    }
}

async fn accept(listener: &TcpListener) -> TcpStream {
    loop {
        match listener.accept().await {
            Ok((client, _)) => return client,
            Err(_) => sleep(ACCEPT_RETRY_DELAY).await,
        }
    }
}

/// Connects the client to a sidecar. `number` spreads the clients across the sidecars.
async fn pass_on(client: TcpStream, number: usize, successors: &Successors, connect: Duration) {
    let mut sidecars = successors.borrow().clone();
    let first = number.checked_rem(sidecars.len()).unwrap_or_default();
    sidecars.rotate_left(first);
    for address in sidecars {
        if let Ok(Ok(sidecar)) = timeout(connect, TcpStream::connect(address)).await {
            if let Err(error) = copy(client, sidecar).await {
                tracing::debug!(%address, %error, "lost a connection to a sidecar");
            }
            return;
        }
    }
    tracing::debug!("failed to connect to a sidecar");
}

async fn copy(mut client: TcpStream, mut sidecar: TcpStream) -> io::Result<()> {
    client.set_nodelay(true)?;
    sidecar.set_nodelay(true)?;
    copy_bidirectional(&mut client, &mut sidecar).await?;
    Ok(())
}
