//! The gRPC server: its connections, and their end.

use std::time::Duration;

use anyhow::{Context, Result};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use trilby_identity::{
    Listener,
    tls::{self, Clients},
};
use trilby_net::CallLimit;
use trilby_proto::{
    replicas::v1::replicas_server::ReplicasServer, scheduler::v1::scheduler_server::SchedulerServer,
};

use crate::{api::Api, flags::Flags, replicas::ReplicasApi, security::Security};

/// Calls of one app under way, over all its replicas: each sidecar has three streams and one call for
/// each reminder that it sets. More wait.
const MAX_CALLS: usize = 10_000;
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// As Dapr has it: what a dead sidecar had is soon given to another.
const PING_INTERVAL: Duration = Duration::from_secs(3);
const PING_TIMEOUT: Duration = Duration::from_secs(5);
/// What a client may send ahead on one call, and on a connection. Jobs of megabytes would take long with
/// less.
const STREAM_WINDOW: u32 = 256 * 1024;
const CONNECTION_WINDOW: u32 = 1024 * 1024;
/// A client that does not read would otherwise delay the end.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Listens; with mTLS if there is an identity.
pub(crate) async fn listen(flags: &Flags, security: Option<&Security>) -> Result<Listener> {
    let tls = security.map(|it| tls::server(&it.identity, Clients::Mtls(&it.anchors), &[b"h2"]));
    let tls = tls.transpose().context("set up TLS")?;
    let addresses = trilby_config::listen::addresses(&flags.listen_address, flags.port)?;
    let listener = Listener::bind(&addresses, tls).await;
    let listener = listener.map(Listener::with_reconnect_burst);
    listener.with_context(|| format!("listen on port {}", flags.port))
}

/// Serves until `stopping`, then drains the connections for up to five seconds.
pub(crate) async fn serve(
    listener: Listener,
    api: Api,
    replicas: Option<ReplicasServer<ReplicasApi>>,
    stopping: CancellationToken,
) -> Result<()> {
    let server = trilby_net::grpc(CallLimit::new(MAX_CALLS, CALL_TIMEOUT))
        .http2_keepalive_interval(Some(PING_INTERVAL))
        .http2_keepalive_timeout(Some(PING_TIMEOUT))
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .add_service(SchedulerServer::new(api))
        .add_optional_service(replicas)
        .serve_with_incoming_shutdown(listener.incoming(), stopping.clone().cancelled_owned());
    let drain_timeout = async {
        stopping.cancelled().await;
        sleep(DRAIN_TIMEOUT).await;
    };
    tokio::select! {
        result = server => result.context("serve sidecars"),
        () = drain_timeout => Ok(()),
    }
}
