//! Connects to other replicas and authorizes their calls. All replicas have the same SPIFFE ID, by
//! which they recognize each other.

use std::time::Duration;

use tonic::{Status, transport::Channel};
use trilby_identity::{Identity, TrustAnchors, channel, tls};
use trilby_identity_core::SpiffeId;
use trilby_net::Peer;
use trilby_runtime::chain;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// The identity and trust anchors used for mTLS.
#[derive(Clone, Debug)]
pub(crate) struct Security {
    pub(crate) identity: Identity,
    pub(crate) anchors: TrustAnchors,
    /// The SPIFFE ID of the pod that takes the scheduled backups.
    pub(crate) backups: SpiffeId,
}

/// Connects to the gRPC server of another replica. The connection uses mTLS if `security` is set.
///
/// # Errors
/// Fails with `UNAVAILABLE` if the replica is unreachable.
pub(crate) async fn connect_to_replica(
    address: &str,
    security: Option<&Security>,
) -> Result<Channel, Status> {
    let tls = security.map(
        |Security {
             identity, anchors, ..
         }| {
            let own = identity
                .current()
                .ok_or_else(|| Status::unavailable("this replica has no certificate yet"))?;
            let tls = tls::client(Some(identity), anchors, own.spiffe_id().clone());
            tls.map_err(|error| Status::internal(error.to_string()))
        },
    );
    let channel = channel(address, tls.transpose()?, CONNECT_TIMEOUT).await;
    channel.map_err(|error| {
        tracing::debug!(
            address,
            error = chain(&error),
            "failed to connect to a replica"
        );
        Status::unavailable(format!("failed to connect to {address}"))
    })
}

// === impl Security ===

impl Security {
    /// Checks that a request comes from a scheduler replica.
    ///
    /// # Errors
    /// Fails with `PERMISSION_DENIED` if the caller has another SPIFFE ID.
    pub(crate) fn authorize_replica<T>(&self, request: &tonic::Request<T>) -> Result<(), Status> {
        let own = self.identity.current();
        let caller = request.extensions().get::<Peer>().and_then(Peer::spiffe_id);
        let is_replica = own.is_some_and(|own| caller == Some(own.spiffe_id()));
        let denied = || Status::permission_denied("only scheduler replicas may call this method");
        is_replica.then_some(()).ok_or_else(denied)
    }

    /// Checks that a request comes from the pod that takes the scheduled backups.
    ///
    /// # Errors
    /// Fails with `PERMISSION_DENIED` if the caller has another SPIFFE ID.
    pub(crate) fn authorize_backups<T>(&self, request: &tonic::Request<T>) -> Result<(), Status> {
        let caller = request.extensions().get::<Peer>().and_then(Peer::spiffe_id);
        let denied = || Status::permission_denied("only the backup pod may call this method");
        (caller == Some(&self.backups))
            .then_some(())
            .ok_or_else(denied)
    }
}
