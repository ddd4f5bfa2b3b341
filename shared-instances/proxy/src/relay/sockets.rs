//! Serves the Dapr API on the Unix domain sockets of `dapr.io/unix-domain-socket-path`.

use std::{fs, io, net::Ipv4Addr, os::unix::fs::PermissionsExt, path::Path, time::Duration};

use futures::{StreamExt, stream};
use tokio::{
    io::copy_bidirectional,
    net::{TcpStream, UnixListener, UnixStream},
    time::sleep,
};

/// Maximum number of open connections.
const MAX_CONNECTIONS: usize = 4_096;
/// Delay after a failed accept, for example when the process is out of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Creates a socket to which any user may connect. Only the pod's containers mount its folder.
pub(super) fn bind(path: &Path) -> io::Result<UnixListener> {
    // The folder outlives a restart of the container.
    if path.exists() {
        fs::remove_file(path)?;
    }
    let listener = UnixListener::bind(path)?;
    fs::set_permissions(path, fs::Permissions::from_mode(0o666))?;
    Ok(listener)
}

/// Passes each connection on to the relay's own `port`. Never returns.
pub(super) async fn serve(listener: UnixListener, port: u16) {
    let accept = async |listener: UnixListener| loop {
        match listener.accept().await {
            Ok((client, _)) => return Some((client, listener)),
            Err(_) => sleep(ACCEPT_RETRY_DELAY).await,
        }
    };
    let pass_on = async |client| {
        if let Err(error) = pass_on(client, port).await {
            tracing::debug!(%error, "lost a connection on a Unix domain socket");
        }
    };
    let clients = stream::unfold(listener, accept);
    clients.for_each_concurrent(MAX_CONNECTIONS, pass_on).await;
}

async fn pass_on(mut client: UnixStream, port: u16) -> io::Result<()> {
    let mut relay = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
    relay.set_nodelay(true)?;
    copy_bidirectional(&mut client, &mut relay).await.map(drop)
}
