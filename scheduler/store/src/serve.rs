//! The server, and what has to be done from time to time.

use std::{convert::Infallible, io, time::Duration};

use futures::{Stream, stream};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::UnixListener,
    task::spawn_blocking,
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;
use tonic::transport::server::Connected;
use trilby_identity::Listener;
use trilby_net::CallLimit;
use trilby_proto::etcd::{
    kv_server::KvServer, lease_server::LeaseServer, maintenance_server::MaintenanceServer,
    watch_server::WatchServer,
};

use crate::{
    api::Api,
    error::{Error, ServeError},
    shared::Shared,
    store::{Requests, Store},
};

/// Of one address under way; more wait.
const MAX_CALLS: usize = 10_000;
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// A job has 4 MiB at most.
const MAX_REQUEST: usize = 8 * 1024 * 1024;
/// What a client may send ahead on one call, and on a connection.
const STREAM_WINDOW: u32 = 256 * 1024;
const CONNECTION_WINDOW: u32 = 1024 * 1024;
/// A client that does not read would otherwise delay the end.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);
/// Between two looks at leases and at the space that is left.
const INTERVAL: Duration = Duration::from_secs(1);
/// The minimum time for which changes are kept, unless there are too many.
const HISTORY_INTERVAL: Duration = Duration::from_mins(1);
/// The pause between two defragmentations of a full store from which keys are being deleted. Requests wait
/// while one runs.
const DEFRAGMENT_PAUSE: Duration = Duration::from_secs(10);
/// The additional pause if no key was deleted. Pages that copy-on-write has freed may still be reclaimed.
const IDLE_DEFRAGMENT_PAUSE: Duration = Duration::from_secs(50);

/// Serves etcd's API until `stopping`: keys, watches, leases and maintenance. Whoever is connected may read
/// and write all, so `listener` should be on loopback.
///
/// # Errors
/// If the file can't be read or written any more.
pub async fn serve(
    store: Store,
    listener: Listener,
    stopping: CancellationToken,
) -> Result<(), ServeError> {
    serve_incoming(store, listener.incoming(), stopping).await
}

/// Serves etcd's API on a Unix socket until `stopping`. File permissions are the only access
/// control.
///
/// # Errors
/// If the store's file can no longer be read or written.
pub async fn serve_unix(
    store: Store,
    listener: UnixListener,
    stopping: CancellationToken,
) -> Result<(), ServeError> {
    let incoming = stream::unfold(listener, |listener| async {
        let accepted = listener.accept().await;
        if accepted.is_err() {
            // Errors such as EMFILE repeat immediately.
            sleep(INTERVAL).await;
        }
        Some((accepted.map(|(stream, _)| stream), listener))
    });
    serve_incoming(store, incoming, stopping).await
}

async fn serve_incoming<Io: AsyncRead + AsyncWrite + Connected + Unpin + Send + 'static>(
    store: Store,
    incoming: impl Stream<Item = io::Result<Io>>,
    stopping: CancellationToken,
) -> Result<(), ServeError> {
    let Store { requests, failed } = store;
    let api = Api {
        requests: requests.clone(),
        stopping: stopping.clone(),
    };
    let kv = KvServer::new(api.clone()).max_decoding_message_size(MAX_REQUEST);
    let server = trilby_net::grpc(CallLimit::new(MAX_CALLS, CALL_TIMEOUT))
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .max_concurrent_streams(None::<u32>)
        .add_service(kv)
        .add_service(WatchServer::new(api.clone()))
        .add_service(LeaseServer::new(api.clone()))
        .add_service(MaintenanceServer::new(api))
        .serve_with_incoming_shutdown(incoming, stopping.clone().cancelled_owned());
    let drain_timeout = async {
        stopping.cancelled().await;
        sleep(DRAIN_TIMEOUT).await;
    };
    let ended = tokio::select! {
        ended = server => ended.map_err(ServeError::from),
        failed = failed => Err(failed.map_or(ServeError::Panicked, ServeError::Storage)),
        () = drain_timeout => Ok(()),
        never = maintain(&requests) => match never {},
        error = reclaim_space(&requests) => Err(error),
    };
    let closed = spawn_blocking(move || requests.shared.close()).await;
    closed.map_err(|error| redb::Error::Io(error.into()))?;
    ended
}

async fn maintain(requests: &Requests) -> Infallible {
    let shared = &requests.shared;
    let (mut tidied, mut old) = (Instant::now(), *shared.revision.borrow());
    loop {
        sleep(INTERVAL).await;
        requests.expire().await;
        shared.space.reserve();
        shared.report_space();
        if tidied.elapsed() < HISTORY_INTERVAL {
            continue;
        }
        shared.history.lock().forget(old);
        (tidied, old) = (Instant::now(), *shared.revision.borrow());
    }
}

/// Defragments the file while the store is full, so that deleting keys ends that state. Returns only if the
/// file can no longer be written.
async fn reclaim_space(requests: &Requests) -> ServeError {
    let (space, mut due) = (&requests.shared.space, Instant::now());
    loop {
        sleep(INTERVAL).await;
        let is_useful = space.has_deletions() || due.elapsed() >= IDLE_DEFRAGMENT_PAUSE;
        if !is_useful || !space.is_full() {
            continue;
        }
        match requests.read(Shared::defragment).await {
            Ok(()) => sleep(DEFRAGMENT_PAUSE).await,
            Err(Error::Storage(error)) => return error.into(),
            Err(_) => return ServeError::Panicked,
        }
        due = Instant::now();
    }
}
