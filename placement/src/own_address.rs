//! The address on which this replica listens for its peers.

use std::{io, net::SocketAddr, time::Duration};

use tokio::net::lookup_host;

/// The reason why this replica cannot listen on its peer address.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OwnAddressError {
    /// The address cannot be resolved.
    #[error("failed to resolve this replica's peer address {address}")]
    Resolve {
        /// The address as written in `--initial-cluster`.
        address: String,
        /// The error from the last attempt.
        #[source]
        source: io::Error,
    },
    /// The address cannot be bound.
    #[error("failed to listen for peers on {address}")]
    Listen {
        /// The resolved address.
        address: SocketAddr,
        /// The underlying I/O error.
        #[source]
        source: io::Error,
    },
}

/// The maximum number of DNS lookups. The lookups are spread over two minutes, because the DNS
/// record of a new pod can appear late.
const MAX_ATTEMPTS: u32 = 240;
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Resolves this replica's peer address, retrying until its DNS record exists.
pub(crate) async fn resolve(address: &str) -> Result<SocketAddr, OwnAddressError> {
    let mut attempts = 0;
    loop {
        attempts += 1;
        let source = match lookup_host(address).await.map(|mut found| found.next()) {
            Ok(Some(found)) => return Ok(found),
            Ok(None) => io::Error::other("the DNS lookup returned no addresses"),
            Err(error) => error,
        };
        if attempts == MAX_ATTEMPTS || source.kind() == io::ErrorKind::InvalidInput {
            return Err(OwnAddressError::Resolve {
                address: address.into(),
                source,
            });
        }
        tracing::debug!(address, error = %source, "failed to resolve this replica's peer address; retrying");
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}
