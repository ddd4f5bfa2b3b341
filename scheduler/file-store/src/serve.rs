//! The gRPC server and the periodic maintenance tasks.

use std::{io, time::Duration};

use futures::Stream;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::UnixListener,
    task::spawn_blocking,
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;
use tonic::transport::server::Connected;
use trilby_identity::Listener;
use trilby_net::{CallLimit, http2::Windows, unix_incoming};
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

/// Maximum number of calls in flight per client address. Further calls wait.
const MAX_CALLS: usize = 10_000;
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum size of a `KV` request, in bytes. A job is at most 4 MiB.
const MAX_REQUEST_BYTES: usize = 8 * 1024 * 1024;
/// A client sends its watch requests and its lease renewals on a few streams.
const WINDOWS: Windows = Windows {
    stream_bytes: 256 * 1024,
    streams: 10_000,
    message_streams: 4,
};
/// Maximum time to wait for open calls on shutdown. Without this limit, a client that stops reading
/// would block the shutdown.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval between checks for expired leases and free space.
const INTERVAL: Duration = Duration::from_secs(1);
/// Minimum time for which the history keeps a change, unless the history exceeds its size limit.
const HISTORY_INTERVAL: Duration = Duration::from_mins(1);
/// Pause between two defragmentations while the store is full and keys are being deleted. Requests
/// are blocked during a defragmentation.
const DEFRAGMENT_PAUSE: Duration = Duration::from_secs(10);
/// Additional pause between defragmentations if no key was deleted. Even without deletions,
/// defragmenting can reclaim the pages that copy-on-write updates have freed.
const IDLE_DEFRAGMENT_PAUSE: Duration = Duration::from_secs(50);

/// Serves the etcd `KV`, `Watch`, `Lease` and `Maintenance` services until `stopping` is canceled.
///
/// Every client can read and write all keys, so `listener` should be bound to a loopback address.
///
/// # Errors
/// Fails if the store's file can no longer be read or written, if the writer thread panics, or if
/// the gRPC server fails.
pub async fn serve(
    store: Store,
    listener: Listener,
    stopping: CancellationToken,
) -> Result<(), ServeError> {
    serve_incoming(store, listener.incoming(), stopping).await
}

/// Serves the etcd API on a Unix socket until `stopping` is canceled. File permissions are the only
/// access control.
///
/// # Errors
/// Fails if the store's file can no longer be read or written, if the writer thread panics, or if
/// the gRPC server fails.
pub async fn serve_unix(
    store: Store,
    listener: UnixListener,
    stopping: CancellationToken,
) -> Result<(), ServeError> {
    serve_incoming(store, unix_incoming(listener), stopping).await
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
    let kv = KvServer::new(api.clone()).max_decoding_message_size(MAX_REQUEST_BYTES);
    let server = trilby_net::grpc(CallLimit::new(MAX_CALLS, CALL_TIMEOUT), WINDOWS)
        .add_service(kv)
        .add_service(WatchServer::new(api.clone()))
        .add_service(LeaseServer::new(api.clone()))
        .add_service(MaintenanceServer::new(api))
        .serve_with_incoming_shutdown(incoming, stopping.clone().cancelled_owned());
    let drain_timeout = async {
        stopping.cancelled().await;
        sleep(DRAIN_TIMEOUT).await;
    };
    let result = tokio::select! {
        result = server => result.map_err(ServeError::from),
        failed = failed => Err(failed.map_or(ServeError::Panicked, ServeError::Storage)),
        () = drain_timeout => Ok(()),
        never = maintain(&requests) => match never {},
        error = reclaim_space(&requests) => Err(error),
    };
    let closed = spawn_blocking(move || requests.shared.close()).await;
    closed.map_err(|error| redb::Error::Io(error.into()))?;
    result
}

async fn maintain(requests: &Requests) -> ! {
    let shared = &requests.shared;
    let mut last_pruned = Instant::now();
    let mut old = *shared.revision.borrow();
    loop {
        sleep(INTERVAL).await;
        requests.expire().await;
        shared.space.reserve();
        shared.report_space();
        if last_pruned.elapsed() < HISTORY_INTERVAL {
            continue;
        }
        shared.history.lock().forget(old);
        last_pruned = Instant::now();
        old = *shared.revision.borrow();
    }
}

/// Defragments the file while the store is full, so that deleting keys frees disk space. Returns
/// only if the file can no longer be written.
async fn reclaim_space(requests: &Requests) -> ServeError {
    let space = &requests.shared.space;
    let mut due = Instant::now();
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
