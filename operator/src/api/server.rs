//! Serves the API over mutual TLS.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result};
use tokio_util::sync::CancellationToken;
use trilby_identity::{Identity, Listener, TrustAnchors, tls::Clients};
use trilby_net::CallLimit;
use trilby_proto::operator::v1::operator_server::OperatorServer;
use trilby_runtime::Target;

use super::Api;

/// Calls under way of an app: a sidecar has a stream for each of seven kinds, and there may be 2,000
/// sidecars during a rollout of 1,000.
const MAX_CALLS_OF_APP: usize = 16_000;

/// Requests are names, in bytes.
const MAX_REQUEST_BYTES: usize = 16 * 1024;

/// Open calls get this long when the process stops.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Serves the API until `stopping`, as soon as there is an identity to serve it with.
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
    let listener = listener.with_context(|| format!("listen for sidecars on {addresses:?}"))?;
    let listener = listener.with_reconnect_burst();
    ready.ready();
    tracing::info!("serving sidecars");
    let serving = trilby_net::grpc(CallLimit::new(MAX_CALLS_OF_APP, Duration::ZERO))
        .add_service(OperatorServer::new(api).max_decoding_message_size(MAX_REQUEST_BYTES))
        .serve_with_incoming_shutdown(listener.incoming(), stopping.clone().cancelled_owned());
    let drain_timeout = async {
        stopping.cancelled().await;
        tokio::time::sleep(DRAIN_TIMEOUT).await;
    };
    tokio::select! {
        served = serving => served.context("serve sidecars"),
        () = drain_timeout => {
            tracing::warn!("some calls did not end in time");
            Ok(())
        }
    }
}
