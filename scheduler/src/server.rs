//! Runs the gRPC server, including its connection settings and graceful shutdown.

use std::time::Duration;

use anyhow::{Context, Result};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tonic::{
    Request, Status,
    service::{Routes, interceptor::InterceptedService},
};
use tower::util::MapRequestLayer;
use tracing::{Level, Span};
use trilby_identity::{
    Listener,
    tls::{self, Clients},
};
use trilby_net::{CallLimit, http2::Windows};
use trilby_proto::{
    backup::v1::exports_server::ExportsServer, replicas::v1::backlogs_server::BacklogsServer,
    scheduler::v1::scheduler_server::SchedulerServer,
};

use crate::{
    address,
    admin::Exporter,
    api::{Api, PING_TIMEOUT, QUEUE_TIMEOUT},
    backlog::BacklogApi,
    flags::Flags,
    limits::MemoryBounds,
    security::Security,
};

/// Maximum number of in-flight calls per app and method. Further calls wait. Each sidecar keeps up
/// to three `WatchJobs` streams open, and makes one call for each reminder that it is creating.
const MAX_CALLS: usize = 60_000;
/// Interval between keepalive pings, as in Dapr. It is short so that the jobs of a dead sidecar are
/// quickly redelivered to another sidecar.
const PING_INTERVAL: Duration = Duration::from_secs(3);
/// A sidecar acknowledges jobs on up to three streams. If the window of a stream were smaller,
/// uploading a job of several megabytes would be slow.
const WINDOWS: Windows = Windows {
    stream_bytes: 256 * 1024,
    streams: 1_000,
    message_streams: 3,
};
/// Maximum time to drain connections at shutdown. Without this limit, a client that stops reading
/// would delay the shutdown.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// The services on the gRPC port.
pub(crate) struct Services {
    pub(crate) api: Api,
    /// If true, `api` rejects all calls.
    pub(crate) is_paused: bool,
    /// If true, `api` advertises to each sidecar the address that it has dialed.
    pub(crate) advertises_dialed_address: bool,
    pub(crate) backlogs: BacklogApi,
    /// The services that the job store offers to other replicas.
    pub(crate) store: Routes,
    /// Set if scheduled backups are enabled.
    pub(crate) exporter: Option<Exporter>,
}

/// Binds the gRPC port. The listener uses mTLS if `security` is set.
pub(crate) async fn listen(flags: &Flags, security: Option<&Security>) -> Result<Listener> {
    let tls = security.map(|security| {
        tls::server(
            &security.identity,
            Clients::Mtls(&security.anchors),
            &[b"h2"],
        )
    });
    let tls = tls.transpose().context("failed to set up TLS")?;
    let addresses = trilby_config::listen::addresses(&flags.listen_address, flags.port)?;
    let listener = Listener::bind(&addresses, tls).await;
    let listener = listener.map(Listener::with_reconnect_burst);
    listener.with_context(|| format!("failed to listen on port {}", flags.port))
}

/// Serves requests until `stopping` is canceled, then drains the connections for up to five
/// seconds.
pub(crate) async fn serve(
    listener: Listener,
    services: Services,
    memory: MemoryBounds,
    stopping: CancellationToken,
) -> Result<()> {
    let limit = CallLimit::new(MAX_CALLS, QUEUE_TIMEOUT).with_request_bytes(memory.requests);
    let api = SchedulerServer::new(services.api);
    let is_paused = services.is_paused;
    let mut server = trilby_net::grpc(limit, WINDOWS);
    if !tracing::enabled!(Level::DEBUG) {
        // Each step of a workflow is a call, and only debug lines need the caller's fields.
        server = server.trace_fn(|_| Span::none());
    }
    let record_dialed = MapRequestLayer::new(move |request| {
        if services.advertises_dialed_address {
            address::record_dialed(request)
        } else {
            request
        }
    });
    let server = server
        .layer(record_dialed)
        .http2_keepalive_interval(Some(PING_INTERVAL))
        .http2_keepalive_timeout(Some(PING_TIMEOUT))
        .add_routes(services.store)
        .add_optional_service((!is_paused).then(|| api.clone()))
        .add_optional_service(is_paused.then(|| InterceptedService::new(api, reject_while_paused)))
        .add_service(BacklogsServer::new(services.backlogs))
        .add_optional_service(services.exporter.map(ExportsServer::new))
        .serve_with_incoming_shutdown(listener.incoming(), stopping.clone().cancelled_owned());
    let drain_timeout = async {
        stopping.cancelled().await;
        sleep(DRAIN_TIMEOUT).await;
    };
    tokio::select! {
        result = server => result.context("failed to serve the gRPC API"),
        () = drain_timeout => Ok(()),
    }
}

fn reject_while_paused(_: Request<()>) -> Result<Request<()>, Status> {
    Err(Status::unavailable(
        "the scheduler is paused while its jobs are moved to another store",
    ))
}
