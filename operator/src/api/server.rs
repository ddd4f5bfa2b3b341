//! Serves the API over mutual TLS.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result};
use tokio_util::sync::CancellationToken;
use tower::util::MapRequestLayer;
use trilby_identity::{Identity, Listener, TrustAnchors, tls::Clients};
use trilby_net::{CallLimit, http2::Windows};
use trilby_proto::operator::v1::operator_server::OperatorServer;
use trilby_runtime::Target;

use super::{Api, caller::with_size};

/// Maximum number of in-flight calls per app and method. A sidecar has one stream for each of seven
/// methods, so an app can have this many sidecars, with 140,000 streams.
const MAX_CALLS_PER_APP: usize = 20_000;
/// Each call has one small request.
const WINDOWS: Windows = Windows {
    stream_bytes: 16 * 1024,
    streams: 1_000,
    message_streams: 0,
};

/// Maximum size of a request, in bytes. Requests contain only names.
const MAX_REQUEST_BYTES: usize = 16 * 1024;

/// Time that in-flight calls get to finish during shutdown.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Waits for the operator's certificate, then serves the API until `stopping` is canceled.
pub(crate) async fn serve(
    api: Api,
    addresses: Vec<SocketAddr>,
    identity: Identity,
    anchors: TrustAnchors,
    ready: Target,
    stopping: CancellationToken,
) -> Result<()> {
    let clients = Clients::Mtls(&anchors);
    let listening = Listener::bind_tls(&addresses, &identity, clients, &[b"h2"]);
    let Some(listener) = stopping.run_until_cancelled(listening).await else {
        return Ok(());
    };
    let listener =
        listener.with_context(|| format!("failed to listen for sidecars on {addresses:?}"))?;
    let listener = listener.with_reconnect_burst();
    ready.ready();
    tracing::info!("serving sidecars");
    let serving = trilby_net::grpc(CallLimit::new(MAX_CALLS_PER_APP, Duration::ZERO), WINDOWS)
        .layer(MapRequestLayer::new(with_size::<tonic::body::Body>))
        .add_service(OperatorServer::new(api).max_decoding_message_size(MAX_REQUEST_BYTES))
        .serve_with_incoming_shutdown(listener.incoming(), stopping.clone().cancelled_owned());
    let drain_timeout = async {
        stopping.cancelled().await;
        tokio::time::sleep(DRAIN_TIMEOUT).await;
    };
    tokio::select! {
        served = serving => served.context("failed to serve the sidecar API"),
        () = drain_timeout => {
            tracing::warn!("timed out waiting for in-flight calls to finish");
            Ok(())
        }
    }
}
