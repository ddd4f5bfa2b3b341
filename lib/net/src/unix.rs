//! Accepts connections on Unix sockets, for which file permissions limit the clients.

use std::{io, time::Duration};

use futures::{Stream, stream};
use tokio::{
    net::{UnixListener, UnixStream},
    time::sleep,
};

/// Pause after a failure to accept a connection. Errors such as `EMFILE` repeat immediately.
const ERROR_PAUSE: Duration = Duration::from_secs(1);

/// Returns a stream of accepted connections, for tonic's `serve_with_incoming_shutdown`.
pub fn unix_incoming(listener: UnixListener) -> impl Stream<Item = io::Result<UnixStream>> {
    stream::unfold(listener, |listener| async {
        let accepted = listener.accept().await;
        if accepted.is_err() {
            sleep(ERROR_PAUSE).await;
        }
        Some((accepted.map(|(stream, _)| stream), listener))
    })
}
