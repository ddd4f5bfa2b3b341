//! The server, and what has to be done from time to time.

use std::{convert::Infallible, time::Duration};

use identity::{CallLimit, Listener};
use proto::etcd::{
    kv_server::KvServer, lease_server::LeaseServer, maintenance_server::MaintenanceServer,
    watch_server::WatchServer,
};
use tokio::{
    task::spawn_blocking,
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;

use crate::{
    api::Api,
    error::ServeError,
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
/// How long changes are kept at least, unless there are too many; also between two attempts to make space.
const TIDY_INTERVAL: Duration = Duration::from_mins(1);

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
    let Store { requests, failed } = store;
    let api = Api {
        requests: requests.clone(),
        stopping: stopping.clone(),
    };
    let kv = KvServer::new(api.clone()).max_decoding_message_size(MAX_REQUEST);
    let server = identity::grpc(CallLimit::new(MAX_CALLS, CALL_TIMEOUT))
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .max_concurrent_streams(None::<u32>)
        .add_service(kv)
        .add_service(WatchServer::new(api.clone()))
        .add_service(LeaseServer::new(api.clone()))
        .add_service(MaintenanceServer::new(api))
        .serve_with_incoming_shutdown(listener.incoming(), stopping.clone().cancelled_owned());
    let drain_timeout = async {
        stopping.cancelled().await;
        sleep(DRAIN_TIMEOUT).await;
    };
    let ended = tokio::select! {
        ended = server => ended.map_err(ServeError::from),
        failed = failed => Err(failed.map_or(ServeError::Panicked, ServeError::Storage)),
        () = drain_timeout => Ok(()),
        never = maintain(&requests) => match never {},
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
        if tidied.elapsed() < TIDY_INTERVAL {
            continue;
        }
        shared.history.lock().forget(old);
        (tidied, old) = (Instant::now(), *shared.revision.borrow());
        if shared.space.is_full()
            && let Err(error) = requests.read(Shared::defragment).await
        {
            tracing::warn!(%error, "the space of deleted jobs is not given back");
        }
    }
}
